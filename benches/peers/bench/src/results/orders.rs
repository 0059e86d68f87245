//! The second shape of result, with nested strings, options, a UUID and a timestamp.

use serde::{Deserialize, Serialize};
use uuid::Uuid;

#[derive(Debug, Serialize, Deserialize)]
pub struct Order {
    id: Uuid,
    /// In milliseconds since 1970.
    placed_at: u64,
    customer: Customer,
    note: Option<String>,
    tags: Vec<String>,
}

/// `message Customer { string name = 1; optional string email = 2; }`.
#[derive(Clone, PartialEq, Serialize, Deserialize, prost::Message)]
pub struct Customer {
    #[prost(string, tag = "1")]
    name: String,
    #[prost(string, optional, tag = "2")]
    email: Option<String>,
}

/// An [`Order`] in protobuf, which has no type for a UUID. Its bytes are the cheapest form.
#[derive(Clone, PartialEq, prost::Message)]
pub struct OrderMessage {
    #[prost(bytes = "vec", tag = "1")]
    id: Vec<u8>,
    #[prost(uint64, tag = "2")]
    placed_at: u64,
    #[prost(message, optional, tag = "3")]
    customer: Option<Customer>,
    #[prost(string, optional, tag = "4")]
    note: Option<String>,
    #[prost(string, repeated, tag = "5")]
    tags: Vec<String>,
}

impl From<Order> for OrderMessage {
    fn from(order: Order) -> Self {
        Self {
            id: order.id.into(),
            placed_at: order.placed_at,
            customer: Some(order.customer),
            note: order.note,
            tags: order.tags,
        }
    }
}

pub fn order(number: u32) -> Order {
    Order {
        id: Uuid::from_u128(u128::MAX / (u128::from(number) + 3)),
        placed_at: 1_800_000_000_000 + u64::from(number),
        customer: Customer {
            name: "Müller & Söhne GmbH".into(),
            email: number
                .is_multiple_of(2)
                .then(|| "orders@example.org".into()),
        },
        note: number
            .is_multiple_of(5)
            .then(|| "Leave it at the side entrance.".into()),
        tags: vec!["express".into(), "gift".into()],
    }
}

/// Every peer's handler. It suspends once, as one does that waits for a database.
pub async fn orders<T: From<Order>>(count: u32) -> Vec<T> {
    tokio::task::yield_now().await;
    (0..count).map(|number| order(number).into()).collect()
}
