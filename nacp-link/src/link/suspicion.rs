use nacp_queue::Place;

/// Strikes in a row with which a message counts as poison.
const POISONED: u8 = 9;

/// Detects a poison message, which crashes its receiver (specification, section 4.4).
///
/// If a connection ends with records sent and none acknowledged, records are sent one at a time
/// until one is. A record that was then alone in flight, and fully accepted, is the suspect.
#[derive(Debug, Default)]
pub(crate) struct Suspicion {
    acked: bool,
    alone: bool,
    suspect: Option<Suspect>,
}

#[derive(Debug)]
struct Suspect {
    place: Place,
    strikes: u8,
    /// How many of them for the connection that ended last.
    given: u8,
    /// Counted instead of strikes when `poison_limit` is set.
    disconnects: u32,
}

impl Suspicion {
    /// Whether one record at a time goes out.
    pub(crate) const fn is_alone(&self) -> bool {
        self.alone
    }

    /// A record was acknowledged: nothing is suspected.
    pub(crate) fn acked(&mut self) {
        (self.acked, self.alone, self.suspect) = (true, false, None);
    }

    /// A connection on which records went out is over. `only`: the one record that was out, if it was
    /// accepted.
    pub(crate) fn connection_ended(&mut self, only: Option<Place>) {
        self.alone |= !std::mem::take(&mut self.acked);
        let known = self
            .suspect
            .take()
            .filter(|known| Some(known.place) == only);
        self.suspect = only.map(|place| Suspect {
            place,
            strikes: known.as_ref().map_or(0, |known| known.strikes),
            disconnects: known.map_or(0, |known| known.disconnects),
            given: 0,
        });
    }

    /// A connection is over on which nothing was out: its ACKs say nothing of the next.
    pub(crate) const fn nothing_was_out(&mut self) {
        self.acked = false;
    }

    /// Counts the last connection once. Returns the suspect after `limit` of them; a limit of zero never does.
    pub(crate) fn count_disconnect(&mut self, limit: u32) -> Option<Place> {
        let suspect = self.suspect.as_mut().filter(|_| limit > 0)?;
        suspect.disconnects += u32::from(std::mem::replace(&mut suspect.given, 1) == 0);
        (suspect.disconnects >= limit).then_some(suspect.place)
    }

    /// The last connection is worth so many strikes in all. The record that is poison, if one is.
    pub(crate) fn strike(&mut self, strikes: u8) -> Option<Place> {
        let suspect = self.suspect.as_mut()?;
        suspect.strikes += strikes.saturating_sub(suspect.given);
        suspect.given = suspect.given.max(strikes);
        (suspect.strikes >= POISONED).then_some(suspect.place)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn nine_connections_closed_in_a_row_make_a_message_poison_and_three_restarts() {
        let place = Place::from_bits(7);
        let mut suspicion = Suspicion::default();
        for _ in 0..8 {
            suspicion.connection_ended(Some(place));
            assert_eq!(suspicion.strike(1), None);
        }
        suspicion.connection_ended(Some(place));
        assert_eq!(suspicion.strike(1), Some(place));

        let mut suspicion = Suspicion::default();
        for _ in 0..2 {
            suspicion.connection_ended(Some(place));
            assert_eq!((suspicion.strike(1), suspicion.strike(3)), (None, None));
        }
        suspicion.connection_ended(Some(place));
        assert_eq!(
            (suspicion.strike(1), suspicion.strike(3)),
            (None, Some(place))
        );
    }

    #[test]
    fn an_ack_clears_the_suspicion() {
        let place = Place::from_bits(7);
        let mut suspicion = Suspicion::default();
        suspicion.connection_ended(Some(place));
        assert!(suspicion.is_alone());
        suspicion.acked();
        assert!(!suspicion.is_alone());
        suspicion.connection_ended(Some(place));
        assert!(!suspicion.is_alone(), "something was acknowledged on it");
    }
}
