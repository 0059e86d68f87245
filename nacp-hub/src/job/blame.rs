//! Whether a job is retried: what the end of an attempt costs its job and its worker (specification, 16.3.9 to 16.3.11). A job pays only for what it did.

use std::time::Duration;

use nacp_jobs::AttemptEnd;
use nacp_jobs::owner::record::Verdict;

use crate::config::HubJob;
use crate::scheduler::Evidence;

/// The losses without a checkpoint that make a job a suspect. One is usually a machine that died, whose jobs must not then
/// resume one at a time.
const SUSPICIOUS: u32 = 2;

/// Why an attempt has ended.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Cause {
    Succeeded,
    Aborted,
    Failed,
    /// Its argument or its result is unusable, or its handler says that another attempt would fail too.
    Hopeless,
    TimedOut,
    /// Its worker was lost.
    Lost(Company),
    /// Its worker drained, did not start it, or may no longer run it.
    HandedOver,
}

/// What else a lost worker was running.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Company {
    Nothing,
    /// Only jobs that are not suspects, while this one is.
    Bystanders,
    /// Jobs that are as likely to be the cause, or the hub does not know.
    Suspects,
}

/// What a job has used.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub(crate) struct Tally {
    pub(crate) retries: u32,
    /// Workers lost since the last checkpoint, as the sole suspect and otherwise.
    pub(crate) losses: u32,
    pub(crate) shared_losses: u32,
}

/// What a job may use.
#[derive(Debug, Clone, Copy)]
pub(crate) struct Allowance<'a> {
    pub(crate) policy: Option<&'a HubJob>,
    pub(crate) max_losses: u32,
    pub(crate) is_aborted: bool,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Next {
    Finish(Verdict),
    Requeue,
    /// After at least this delay.
    Retry(Duration),
}

impl Cause {
    pub(crate) const fn end(self) -> AttemptEnd {
        match self {
            Self::Succeeded => AttemptEnd::Succeeded,
            Self::Aborted => AttemptEnd::Aborted,
            Self::Failed | Self::Hopeless => AttemptEnd::Failed,
            Self::TimedOut => AttemptEnd::TimedOut,
            Self::Lost(_) => AttemptEnd::Lost,
            Self::HandedOver => AttemptEnd::HandedOver,
        }
    }

    pub(crate) const fn evidence(self) -> Evidence {
        match self {
            Self::Succeeded => Evidence::Success,
            // A machine on which everything hangs is as broken as one on which everything fails.
            Self::Failed | Self::TimedOut => Evidence::Failure,
            Self::Aborted | Self::Hopeless | Self::Lost(_) | Self::HandedOver => Evidence::None,
        }
    }

    /// Returns what the job has used afterwards, and what becomes of it.
    pub(crate) fn charge(self, mut tally: Tally, allowance: Allowance<'_>) -> (Tally, Next) {
        let next = match self {
            Self::Succeeded => Next::Finish(Verdict::Succeeded),
            Self::Aborted => Next::Finish(Verdict::Aborted),
            _ if allowance.is_aborted => Next::Finish(Verdict::Aborted),
            Self::HandedOver => Next::Requeue,
            Self::Lost(company) if !tally.pays_for(company, allowance.max_losses) => {
                tally.shared_losses = tally.shared_losses.saturating_add(1);
                Next::Requeue
            }
            Self::Lost(_) => {
                tally.losses = tally.losses.saturating_add(1);
                match tally.losses < allowance.max_losses {
                    true => Next::Requeue,
                    false => Next::Finish(Verdict::Failed),
                }
            }
            Self::Failed | Self::TimedOut => match allowance.policy {
                Some(policy) if tally.retries < policy.retries => {
                    tally.retries += 1;
                    Next::Retry(policy.delay_before(tally.retries))
                }
                Some(_) | None => Next::Finish(Verdict::Failed),
            },
            Self::Hopeless => Next::Finish(Verdict::Failed),
        };
        (tally, next)
    }
}

impl Tally {
    /// Returns whether one more loss of its own fails the job.
    const fn is_last_chance(self, max_losses: u32) -> bool {
        self.losses.saturating_add(1) >= max_losses
    }

    fn pays_for(self, company: Company, max_losses: u32) -> bool {
        match company {
            Company::Nothing => true,
            // A bystander may be a new poison job. The benefit of that doubt must end, or a busy hub would never stop this one.
            Company::Bystanders => {
                !self.is_last_chance(max_losses)
                    || self.shared_losses >= max_losses.saturating_mul(3)
            }
            Company::Suspects => false,
        }
    }

    /// Returns whether its next attempt must have a worker to itself.
    pub(crate) const fn is_solitary(self, max_losses: u32) -> bool {
        self.is_suspect() && self.is_last_chance(max_losses)
    }

    /// Returns whether the job may be what kills its workers.
    pub(crate) const fn is_suspect(self) -> bool {
        self.losses.saturating_add(self.shared_losses) >= SUSPICIOUS
    }
}

/// Lengthens a delay by up to a quarter, so that jobs that have failed together do not return together.
pub(crate) fn jittered(delay: Duration, random: u16) -> Duration {
    delay.saturating_add(delay.mul_f64(f64::from(random) / f64::from(u16::MAX) / 4.0))
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Returns what follows each of so many equal ends, with two retries and two losses allowed.
    fn repeat(cause: Cause, is_aborted: bool) -> [Next; 3] {
        let mut policy = HubJob::new("render");
        policy.retries = 2;
        let allowance = Allowance {
            policy: Some(&policy),
            max_losses: 2,
            is_aborted,
        };
        let mut tally = Tally::default();
        [(); 3].map(|()| {
            let next;
            (tally, next) = cause.charge(tally, allowance);
            next
        })
    }

    #[test]
    fn a_job_pays_only_for_its_own_behaviour() {
        let failed = Next::Finish(Verdict::Failed);
        let [first, second] = [1, 2].map(|secs| Next::Retry(Duration::from_secs(secs)));
        for (cause, expected) in [
            (Cause::Failed, [first, second, failed]),
            (Cause::TimedOut, [first, second, failed]),
            (Cause::Hopeless, [failed; 3]),
            (
                Cause::Lost(Company::Nothing),
                [Next::Requeue, failed, failed],
            ),
            (Cause::Lost(Company::Bystanders), [Next::Requeue; 3]),
            (Cause::Lost(Company::Suspects), [Next::Requeue; 3]),
            (Cause::HandedOver, [Next::Requeue; 3]),
        ] {
            assert_eq!(repeat(cause, false), expected, "{cause:?}");
            assert_eq!(repeat(cause, true)[0], Next::Finish(Verdict::Aborted));
        }
    }

    #[test]
    fn jitter_adds_at_most_a_quarter_and_cannot_overflow() {
        let delays = [0, u16::MAX].map(|random| jittered(Duration::from_secs(60), random));
        assert_eq!(delays, [60, 75].map(Duration::from_secs));
        assert_eq!(jittered(Duration::MAX, u16::MAX), Duration::MAX);
    }
}
