//! Carries out the actions of a scenario.

use nacp_jobs::wire;

use super::process::{Process, Shutdown};
use super::{Event, World};
use crate::history::Fact;
use crate::scenario::{Action, Host};

impl World {
    pub(super) fn act(&mut self, host: Host, action: Action) {
        match action {
            Action::Call(call, command) => {
                return self.with(host, |process, env| process.command(env, call, command));
            }
            Action::Damage if !self.env.damage(host) => return,
            _ => self.env.record(host, Fact::Did(action)),
        }
        let (at, machine) = (self.env.at, self.env.machine(host));
        match action {
            Action::Call(..) => {}
            Action::Damage => self.act(host, Action::Crash { time: 100 }),
            Action::Rewind { commits } => self.rewind(commits),
            Action::Steer { nth } => self.steer(nth),
            Action::Select { name, action } => self.select(name, action),
            Action::Delete(key) => self.delete(host, key),
            Action::Prioritize(priority) => self.prioritize(priority),
            Action::PauseQueue(name) => self.set_paused(name, true),
            Action::PauseSchedule(is_paused) => {
                self.call_hub(wire::SCHEDULE, &wire::pause_schedule("s", is_paused))
            }
            Action::StartSchedule => self.call_hub(wire::SCHEDULE, &wire::start_schedule("s")),
            Action::Reload { is_stricter } => self.reload(is_stricter),
            Action::Crash { time } => {
                self.with(host, |process, _| process.exit = Some((time, None)))
            }
            Action::CrashAtWrite {
                skip,
                boundary,
                time,
            } => machine.disk.crash = Some((skip, boundary, time)),
            Action::Drain { time } => self.with(host, |process, env| {
                process.shut_down(env, Shutdown::Drain, time)
            }),
            Action::BadRelease { time } => {
                machine.bad_release_until = at + time;
                for delay in [0, time] {
                    self.env
                        .schedule(delay, host, Event::Action(Action::Drain { time: 10 }));
                }
            }
            Action::Suspend { time } => {
                self.with(host, |process, _| process.suspended_until = at + time)
            }
            Action::Partition {
                from,
                is_silent,
                time,
            } => self.env.partition(host, from, is_silent, time),
            Action::FailWrites { is_ambiguous, time } => {
                (machine.disk.failing_until, machine.disk.is_ambiguous) = (at + time, is_ambiguous)
            }
            Action::StallWrites { time } => machine.disk.stalled_until = at + time,
            Action::RemoveHandler { name, time } => {
                machine.removed_until.insert(name, at + time);
                self.with(host, Process::update_handlers);
                self.env.schedule(time, host, Event::RestoreHandlers);
            }
            Action::StepClock { seconds } => {
                machine.clock_offset += seconds;
                self.with(host, |process, env| {
                    process
                        .endpoint
                        .set_wall_clock(env.now(), env.wall_clock(host))
                });
            }
        }
    }
}
