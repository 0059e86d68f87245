//! Writes a spool's files from the specification (19.5), with valid checksums also around forged fields.

use std::collections::BTreeMap;

use crate::input::Input;

const MARKER: &str = "nacp-spool-1";
const MARKER_SALT: u32 = 1;
const SLOT_BYTES: usize = 4096;
const HEAD_BYTES: usize = 14;

/// With 64 records at most in a step, a segment stays within its 32,000.
const MAX_STEPS: usize = 256;

const OTHER_NAMES: [&str; 8] = [
    MARKER,
    "nacp-spool-0",
    "nacp-spool-3",
    "nacp-spool-4294967296",
    "lock",
    "reserve",
    "ffffffffffffffff-ffffffffffffffff-ffffffff.dead",
    "1-1.calls",
];

/// The files of a spool, in memory.
pub(super) struct Image {
    marker: Option<File>,
    losses: (u64, u64),
    segments: BTreeMap<String, File>,
    others: BTreeMap<String, Vec<u8>>,
    /// Whether every step was one that a spool takes.
    is_intact: bool,
    last_id: u128,
}

/// What an intact image holds. Each pair is a count and its bytes.
#[derive(Default)]
pub(super) struct Written {
    pub(super) records: (u64, u64),
    pub(super) dead_letters: (u64, u64),
    pub(super) losses: (u64, u64),
    pub(super) letter_ids: Vec<u128>,
}

struct File {
    bytes: Vec<u8>,
    salt: u32,
    generation: u32,
    frames: Vec<Frame>,
}

struct Frame {
    id: u128,
    offset: usize,
    len: usize,
    /// Its length without a dead letter's error.
    counted: usize,
    is_removed: bool,
}

impl Image {
    pub(super) fn new(input: &mut Input<'_>) -> Self {
        let mut this = Self {
            marker: Some(File::new(MARKER_SALT)),
            losses: (0, 0),
            segments: BTreeMap::new(),
            others: BTreeMap::new(),
            is_intact: true,
            last_id: 0,
        };
        for _ in 0..MAX_STEPS {
            if !input.is_empty() {
                this.step(input);
            }
        }
        this
    }

    fn step(&mut self, input: &mut Input<'_>) {
        let step = input.below(12);
        self.is_intact &= step <= 3;
        match step {
            0 | 1 => self.append(input),
            2 => self.segment(input.byte()).save(input.bytes()),
            3 => self.count_losses(input),
            4 => {
                let name = OTHER_NAMES[input.below(OTHER_NAMES.len())];
                self.others.insert(name.to_owned(), input.bytes().to_vec());
            }
            5 => match &mut self.marker {
                Some(marker) if input.byte() > 0 => marker.write_slot(input.bytes()),
                marker => *marker = None,
            },
            _ => self.segment(input.byte()).damage(step - 6, input),
        }
    }

    /// The lowest bit selects dead letters, the next two the store, and two more the segment's number.
    fn segment(&mut self, choice: u8) -> &mut File {
        let (store, number) = ((choice >> 1) & 3, (choice >> 3) & 3);
        let salt = u32::from(choice & 31).wrapping_mul(0x9e37_79b9);
        let extension = ["calls", "dead"][usize::from(choice & 1)];
        let name = format!("{store:08x}-{number:08x}-{salt:08x}.{extension}");
        self.segments.entry(name).or_insert_with(|| File::new(salt))
    }

    /// Appends valid records, each with a byte string as its argument.
    fn append(&mut self, input: &mut Input<'_>) {
        let (choice, count, len) = (input.byte(), input.below(64), input.byte());
        for _ in 0..=count {
            self.last_id += 1;
            let id = self.last_id;
            let (is_dead, store) = (choice & 1, (choice >> 1) & 3);
            let mut body = id.to_be_bytes().to_vec();
            body.extend([8 * is_dead + (store & 1), 1, b'a' + store, 1, b'f']);
            let error: &[u8] = if is_dead == 1 { b"\x02no" } else { b"" };
            body.extend_from_slice(error);
            body.extend([0x58, len]);
            body.resize(body.len() + usize::from(len), len);
            self.segment(choice).append(id, &body, error.len());
        }
    }

    fn count_losses(&mut self, input: &mut Input<'_>) {
        self.losses = (input.byte().into(), input.byte().into());
        if let Some(marker) = &mut self.marker {
            marker.write_slot(&[self.losses.0.to_le_bytes(), self.losses.1.to_le_bytes()].concat());
        }
    }

    pub(super) fn files(&self) -> BTreeMap<String, Vec<u8>> {
        let marker = self.marker.iter().map(|file| (MARKER, file));
        let segments = self.segments.iter().map(|(name, file)| (&**name, file));
        let files = marker.chain(segments);
        let files = files.map(|(name, file)| (name.to_owned(), file.bytes.clone()));
        files.chain(self.others.clone()).collect()
    }

    /// Returns whether it has the marker of format 1, and no file that could name another format.
    pub(super) fn has_only_its_marker(&self) -> bool {
        self.marker.is_some() && self.others.is_empty()
    }

    /// Returns what it holds, unless a step has damaged or forged something.
    pub(super) fn written(&self) -> Option<Written> {
        let mut written = self.is_intact.then(Written::default)?;
        written.losses = self.losses;
        for (name, file) in &self.segments {
            for frame in file.frames.iter().filter(|frame| !frame.is_removed) {
                let load = if name.ends_with(".dead") {
                    written.letter_ids.push(frame.id);
                    &mut written.dead_letters
                } else {
                    &mut written.records
                };
                *load = (load.0 + 1, load.1 + frame.counted as u64);
            }
        }
        Some(written)
    }
}

impl File {
    fn new(salt: u32) -> Self {
        Self {
            bytes: vec![0; 2 * SLOT_BYTES],
            salt,
            generation: 0,
            frames: Vec::new(),
        }
    }

    fn append(&mut self, id: u128, body: &[u8], error_len: usize) {
        let (offset, len) = (self.bytes.len(), HEAD_BYTES + body.len());
        self.write_frame(len as u32, self.frames.len() as u16, body);
        self.frames.push(Frame {
            id,
            offset,
            len,
            counted: len - error_len,
            is_removed: false,
        });
    }

    fn write_frame(&mut self, len: u32, index: u16, body: &[u8]) {
        let offset = (self.bytes.len() as u32).to_le_bytes();
        let mut head = [&len.to_le_bytes()[..], &index.to_le_bytes()].concat();
        head.extend(self.checksum(body));
        head.extend(self.checksum(&[&offset, &head[..]].concat()));
        self.bytes.extend([&head, body].concat());
    }

    /// Removes the records whose bits are set, and writes the segment's summary.
    fn save(&mut self, removals: &[u8]) {
        let (mut bits, mut live) = (Vec::new(), 0);
        for (index, frame) in self.frames.iter_mut().enumerate() {
            let (byte, bit) = (index / 8, 1 << (index % 8));
            frame.is_removed |= removals.get(byte).is_some_and(|it| it & bit != 0);
            if frame.is_removed {
                bits.resize(byte + 1, 0);
                bits[byte] |= bit;
            } else {
                live += frame.counted;
            }
        }
        let last = self.frames.last();
        let (last, len) = last.map_or((2 * SLOT_BYTES, 0), |it| (it.offset, it.len));
        let mut value = (self.frames.len() as u16).to_le_bytes().to_vec();
        for field in [last, last + len, live] {
            value.extend((field as u32).to_le_bytes());
        }
        self.write_slot(&[value, bits].concat());
    }

    fn write_slot(&mut self, value: &[u8]) {
        self.generation += 1;
        let value = &value[..value.len().min(SLOT_BYTES - 10)];
        let len = (value.len() as u16).to_le_bytes();
        let covered = [&self.generation.to_le_bytes()[..], &len, value].concat();
        let slot = [&self.checksum(&covered), &covered[..]].concat();
        let start = self.generation as usize % 2 * SLOT_BYTES;
        self.bytes
            .resize(self.bytes.len().max(start + slot.len()), 0);
        self.bytes[start..][..slot.len()].copy_from_slice(&slot);
    }

    fn damage(&mut self, kind: usize, input: &mut Input<'_>) {
        match kind {
            0 => self.append(0, input.bytes(), 0),
            1 => self.write_slot(input.bytes()),
            2 => {
                let len = u32::from_le_bytes([(); 4].map(|()| input.byte()));
                let index = u16::from_le_bytes([input.byte(), input.byte()]);
                self.write_frame(len, index, input.bytes());
            }
            3 => self.bytes.extend(input.bytes()),
            4 => {
                let (at, bits) = (self.position(input), input.byte());
                if let Some(byte) = self.bytes.get_mut(at) {
                    *byte ^= bits;
                }
            }
            _ => {
                let at = self.position(input);
                self.bytes.truncate(at);
            }
        }
    }

    /// Counts from the end, where the frames are.
    fn position(&self, input: &mut Input<'_>) -> usize {
        let back = usize::from(u16::from_be_bytes([input.byte(), input.byte()]));
        self.bytes.len() - back % (self.bytes.len() + 1)
    }

    /// The crate's own checksums are 0 in a fuzzing build.
    fn checksum(&self, bytes: &[u8]) -> [u8; 4] {
        let mut hasher = crc32fast::Hasher::new_with_initial(self.salt);
        hasher.update(bytes);
        let sum = if cfg!(fuzzing) { 0 } else { hasher.finalize() };
        sum.to_le_bytes()
    }
}
