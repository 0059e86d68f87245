//! Simulation of app ids that pass from user to user, at a worker or a hub, directly or through a gateway (specification, section 20).
//!
//! All users choose from a few keys. In half of the runs the store begins as 0.2.7 would have left it, with shared keys or with one
//! app's private ones. A [`model`] says which job each key means and who may see it, and every answer of the [`network`] must
//! equal the model's.

mod directed;
mod model;
mod network;

use nacp_jobs::{JobInfo, ResultPage, wire};
use nacp_proto::{Payload, Signal};
use nacp_test_support::seeds::Sweep;

use crate::FULL_SEEDS;
use crate::rng::Rng;
use model::{Credential, Model};
use network::{APPS, Network};

const STEPS: usize = 40;

struct Run {
    rng: Rng,
    network: Network,
    model: Model,
}

impl Run {
    fn log_in(&mut self, app: usize, credential: Credential) {
        self.model.log_in(app, credential);
        self.network.log_in(app, credential);
    }

    fn restart(&mut self) {
        self.network.restart_server();
        for app in 0..APPS.len() {
            let credential = self.rng.pick(&Credential::ALL);
            self.log_in(app, credential);
        }
        self.check();
    }

    fn submit(&mut self, app: usize) {
        let fails = self.rng.one_in(6);
        let key = (!fails).then(|| self.rng.range(0..=2));
        let (number, key) = self.model.submit(app, key);
        self.network.submit(app, number, &key);
    }

    fn finish_one(&mut self) {
        if let Some(number) = self.network.running(self.rng.index(8)) {
            let fails = self.model.finish(number);
            self.network.finish(number, fails);
        }
    }

    fn check_lists(&mut self, app: usize) {
        let listed: Vec<JobInfo> = self.network.call(app, wire::JOBS, Payload::null()).unwrap();
        let listed = listed.into_iter().map(|it| (it.key.unwrap(), it.from));
        self.model.check_list(app, listed.collect(), false);
        if self.network.is_hub {
            let query = Payload::new(&nacp_jobs::JobQuery::default()).unwrap();
            let page: ResultPage = self.network.call(app, wire::RESULTS, query).unwrap();
            for job in page.jobs.iter().filter(|it| it.why.is_some()) {
                let failure: nacp_jobs::Failure = job.result.as_ref().unwrap().decode().unwrap();
                let attempts = job
                    .record
                    .attempts
                    .iter()
                    .filter(|it| it.error_id.is_some());
                let texts = attempts.map(|it| &it.error).chain([&job.record.error]);
                for text in texts.flatten().chain([&failure.error]) {
                    self.model.check_error(app, text);
                }
            }
            let records = page.jobs.into_iter().map(|it| it.record);
            let listed = records.map(|it| (it.key.unwrap(), it.from.unwrap()));
            self.model.check_list(app, listed.collect(), true);
        }
    }

    /// Resumes every job by its id, which changes nothing and needs the right to control it.
    fn check_control(&mut self, app: usize) {
        let mut controlled = Vec::new();
        for job in self.network.all_jobs() {
            let control = Payload::new(&wire::Control::new(&job.id, Signal::Resume)).unwrap();
            if self
                .network
                .call::<Payload>(app, wire::STEER, control)
                .is_some()
            {
                controlled.push((job.key.unwrap(), job.from));
            }
        }
        self.model.check_list(app, controlled, false);
    }

    fn step(&mut self, may_change: bool) {
        let app = self.rng.index(APPS.len());
        let app = self.model.sole_caller().unwrap_or(app);
        match self.rng.index(12) {
            0..5 => self.submit(app),
            5 | 6 => self.finish_one(),
            _ if !may_change => {}
            7 | 8 => {
                let credential = self.rng.pick(&Credential::ALL);
                self.log_in(app, credential);
            }
            9 => self.check_lists(app),
            10 => self.check_control(app),
            _ if self.rng.one_in(3) => self.restart(),
            _ => {}
        }
        self.check();
    }

    fn check(&mut self) {
        let (starts, outcomes) = (self.network.take_starts(), self.network.take_outcomes());
        self.model.check(starts, outcomes);
    }
}

fn run(seed: u64) {
    let [is_hub, has_gateway, is_upgraded, is_private] = [1, 2, 4, 8].map(|bit| seed & bit != 0);
    let mut rng = Rng::new(seed);
    let private = (is_upgraded && is_private).then(|| rng.index(APPS.len()));
    let mut run = Run {
        rng,
        network: Network::new(is_hub, has_gateway),
        model: Model::new(private),
    };
    if is_upgraded {
        run.restart();
        (0..STEPS / 4).for_each(|_| run.step(false));
    }
    run.network.upgrade(private.map(|app| APPS[app]));
    run.model.upgrade();
    run.restart();
    (0..STEPS).for_each(|_| run.step(true));
}

#[test]
fn every_seed_keeps_each_job_with_its_owner() {
    let mut sweep = Sweep::new(FULL_SEEDS, &[]);
    for seed in sweep.seeds() {
        sweep.run(seed, || run(seed));
    }
    sweep.assert_passed();
}
