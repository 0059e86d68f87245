//! Stands in for a language model: it strings phrases together at random, so each run writes other text.

use std::hash::{BuildHasher as _, RandomState};
use std::time::Duration;
use std::vec;

/// A sentence takes one phrase from each row.
#[rustfmt::skip]
const PHRASES: [[&str; 5]; 3] = [
    ["A patient reader", "The second tab", "Every careful server", "A train in a tunnel", "The night shift"],
    ["picks up the thread", "keeps its place", "counts the words", "finds the way back", "carries on"],
    ["after a reload.", "while the network rests.", "during a deploy.", "without any fuss.", "as if nothing had happened."],
];

pub struct Model(vec::IntoIter<&'static str>);

impl Model {
    /// Writes about as many words as a number in the question says, up to 1,000, and otherwise 200.
    pub fn new(question: &str) -> Self {
        let mut numbers = question.split(|it: char| !it.is_ascii_digit());
        let length = numbers.find_map(|it| it.parse().ok()).unwrap_or(200);
        let (random, mut words) = (RandomState::new(), Vec::new());
        while words.len() < length.clamp(1, 1000) {
            for row in PHRASES {
                let phrase = row[random.hash_one(words.len()) as usize % row.len()];
                words.extend(phrase.split(' '));
            }
        }
        Self(words.into_iter())
    }

    pub async fn next_token(&mut self) -> Option<String> {
        tokio::time::sleep(Duration::from_millis(25)).await;
        self.0.next().map(|word| format!("{word} "))
    }
}
