//! What a caller of whom nothing is known may do (specification, 20.2.3).

use std::assert_matches;

use super::*;

in_each_setup!(a_stranger_controls_a_job_only_once_it_has_joined_it_by_its_key: open Open, open_gateway OpenGateway);
in_each_setup!(a_stranger_gets_no_job_by_taking_the_id_that_has_started_it: open Open, open_gateway OpenGateway);

async fn export(app: &NApp, key: &str) -> Job {
    let job = app.run("server", "export", &()).key(key).await.unwrap();
    job.accepted().await.unwrap();
    job
}

async fn a_stranger_controls_a_job_only_once_it_has_joined_it_by_its_key(setup: Setup) {
    let site = Site::remote();
    let _served = setup.start(&site, site.service("server")).await;
    let ann = setup.client(&site, "ann/1").await;
    let bob = setup.client(&site, "bob/1").await;
    let mut job = export(&ann, "secret").await;
    assert_eq!(bob.jobs("server").await.unwrap(), []);
    let joined = export(&bob, "secret").await;
    assert_eq!(bob.jobs("server").await.unwrap()[0].id, job.id());
    assert_eq!(finish(joined).await.unwrap(), "none done");
    assert_eq!(job.response::<String>().await.unwrap(), "none done");
}

async fn a_stranger_gets_no_job_by_taking_the_id_that_has_started_it(setup: Setup) {
    let site = Site::remote();
    let served = setup.start(&site, site.service("server")).await;
    let first = setup.client(&site, "ann/1").await;
    let job = export(&first, "secret").await;
    first.terminate_now();
    settle().await;
    let second = setup.client(&site, "ann/1").await;
    assert_eq!(second.jobs("server").await.unwrap(), []);
    let steered = second.steer("server", &job.id(), Signal::Abort).await;
    assert_matches!(steered, Err(RequestError::NotFound(_)));
    assert_eq!(served.server.jobs("server").await.unwrap().len(), 1);
}

#[tokio::test(start_paused = true)]
async fn a_guest_shares_no_key_with_a_user_and_gets_no_rights_by_a_users_name() {
    let (site, grants) = (Site::remote(), Grants::new(Allowed::default().run("*")));
    grants.set(id("user:ann"), Allowed::everything());
    let _server = site.server().rights(grants).start().await.unwrap();
    let ann = site.page("tab", "ann").await;
    let _job = ann.export("report").await;
    assert_eq!(ann.whoami("key").await.unwrap(), "user:ann");
    let guest = site.page("ann", "guest").await;
    assert_eq!(guest.keys().await, [""; 0]);
    assert_eq!(guest.whoami("key").await.unwrap(), "none");
    let impostor = site.unconnected("user:ann", "guest").await;
    let refusal = impostor.app.connect("server@server").await.unwrap_err();
    assert!(refusal.to_string().contains("unauthorized"), "{refusal}");
}

#[tokio::test(start_paused = true)]
async fn only_an_app_on_this_machine_is_the_local_user_and_only_unless_everybody_is_admitted() {
    for (site, admits_everybody, listed) in [
        (Site::default(), false, 1),
        (Site::default(), true, 0),
        (Site::remote(), false, 0),
    ] {
        let server = match admits_everybody {
            true => site.service("server").admit_everybody(),
            false => site.service("server"),
        };
        let _server = server.start().await.unwrap();
        let [ann, bob] = [site.page("a", "-").await, site.page("b", "-").await];
        let _job = ann.export("report").await;
        assert_eq!(bob.keys().await.len(), listed);
    }
}
