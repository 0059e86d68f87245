//! An id that any user could take is not addressed, and one that cannot return owns no key (specification, 20.1.7 and 20.2.5).

use nacp::Undelivered;
use nacp::events::{NotifyError, SubscribeError};

use super::*;

in_each_setup!(an_id_that_another_user_has_taken_gets_nothing: principals Principals, gateway_with_principals GatewayWithPrincipals);
in_each_setup!(an_id_that_cannot_be_taken_is_addressed: principals Principals, gateway_with_principals GatewayWithPrincipals);
in_each_setup!(a_generated_id_that_is_its_own_user_starts_no_keyed_job: secrets Secrets, gateway_with_secrets GatewayWithSecrets);
in_each_setup!(a_fixed_name_a_principal_or_a_stranger_returns_to_its_key);
in_each_setup!(shared_jobs_make_a_prefix_one_owner: secrets Secrets, gateway_with_secrets GatewayWithSecrets);

/// Returns an app whose ability `ring` records its argument as a post.
fn phone(site: &Site, name: &str, user: &str) -> Builder {
    let posts = Arc::clone(&site.posts);
    let ring = move |_: AbilityContext, text: String| {
        posts.lock().unwrap().push(text);
        ready(Out::Ok(()))
    };
    site.app(name).auth(user).ability("ring", ring)
}

/// Returns a server at which any user may subscribe.
fn with_events(site: &Site) -> Builder {
    let user = Allowed::default().call("*").hear("message");
    site.service("server").rights(Grants::new(user))
}

async fn an_id_that_another_user_has_taken_gets_nothing(setup: Setup) {
    const UNVERIFIED: Undelivered = Undelivered::UnverifiedId;
    let site = Site::remote();
    let served = setup.start(&site, with_events(&site)).await;
    let server = &served.server;
    let ann = setup.connect(phone(&site, "anns-phone", "ann")).await;
    ann.jobs("server").await.unwrap();
    ann.terminate_now();
    settle().await;

    let bob = setup.connect(phone(&site, "anns-phone", "bob")).await;
    let mut messages = bob.subscribe("server", "message").await.unwrap();
    let request = server.request::<()>("anns-phone", "ring", "for ann").await;
    assert_eq!(request, Err(RequestError::Undelivered(UNVERIFIED)));
    let refusal = request.unwrap_err().to_string();
    assert!(refusal.contains("`verified_id()`"), "{refusal}");
    assert_eq!(
        server.subscribe("anns-phone", "place").await.unwrap_err(),
        SubscribeError::Undelivered(UNVERIFIED)
    );
    assert_eq!(
        server.notify("anns-phone", "message", "for ann").await,
        Err(NotifyError::Undelivered(UNVERIFIED))
    );
    server.emit("message", "for everybody").unwrap();
    let received = messages.next().await.unwrap().decode::<String>().unwrap();
    assert_eq!((&*received, site.posts()), ("for everybody", vec![]));
}

#[tokio::test(start_paused = true)]
async fn a_request_that_waits_for_an_unknown_id_behind_a_gateway_fails_once_a_principal_has_it() {
    let (setup, site) = (Setup::GatewayWithPrincipals, Site::remote());
    let served = setup.start(&site, site.service("server")).await;
    served.server.connect(setup.target()).forever().unwrap();
    let request = served.server.request::<()>("anns-phone", "ring", "for ann");
    let request = tokio::spawn(request.into_future());
    settle().await;
    let _bob = setup.connect(phone(&site, "anns-phone", "bob")).await;
    let unverified = RequestError::Undelivered(Undelivered::UnverifiedId);
    assert_eq!(request.await.unwrap(), Err(unverified));
    assert_eq!(site.posts(), [""; 0]);
}

async fn an_id_that_cannot_be_taken_is_addressed(setup: Setup) {
    let site = Site::remote();
    let served = setup.start(&site, with_events(&site)).await;
    let server = &served.server;
    let ids = ["phone-0123456789ab", "ann/phone", "registered"];
    for name in ids {
        let ann = setup.connect(phone(&site, name, "ann")).await;
        let mut messages = ann.subscribe("server", "message").await.unwrap();
        server.request::<()>(name, "ring", name).await.unwrap();
        assert_eq!(server.notify(name, "message", &1).await, Ok(1));
        assert_eq!(messages.next().await.unwrap().decode(), Ok(1));
        let mut places = server.subscribe(name, "place").await.unwrap();
        ann.emit("place", &2).unwrap();
        assert_eq!(places.next().await.unwrap().decode(), Ok(2));
    }
    assert_eq!(site.posts(), ids);
}

/// Returns the result of the key `may` and whether it has created the job, and ends the process.
async fn run_once(app: NApp) -> Result<(String, Option<bool>), RequestError> {
    let mut job = app.run("server", "whoami", &()).key("may").await?;
    let user = job.response().await;
    app.terminate().await;
    Ok((user?, job.is_created()))
}

async fn a_generated_id_that_is_its_own_user_starts_no_keyed_job(setup: Setup) {
    let site = Site::remote();
    let _served = setup.start(&site, site.service("server")).await;
    let ann = setup.client(&site, "ann/*").await;
    let mut unkeyed = ann.run("server", "whoami", &()).await.unwrap();
    let user: String = unkeyed.response().await.unwrap();
    assert_eq!(user, ann.app_id().as_str());
    let refusal = run_once(ann).await.unwrap_err();
    assert_eq!(refusal.why(), Some("forbidden"));
    for remedy in ["a fixed name", "a principal", "`shared_jobs`"] {
        assert!(refusal.to_string().contains(remedy), "{refusal}");
    }
}

#[tokio::test(start_paused = true)]
async fn a_hub_refuses_the_key_of_a_generated_id_however_it_is_submitted() {
    let (setup, site) = (Setup::Secrets, Site::remote());
    let hub = site.hub("server", HubConfig::new(["whoami"]));
    let served = setup.start(&site, hub).await;
    let ann = setup.client(&site, "ann/*").await;
    let mut batch = ann.submitter("server", "whoami", Default::default());
    batch.push(Some("may"), &()).await.unwrap();
    for refusal in [
        batch.flush().await.unwrap_err(),
        (ann.enqueue("server", "whoami", "may", &()).await).unwrap_err(),
        run_once(ann).await.unwrap_err(),
    ] {
        assert!(refusal.to_string().contains("`shared_jobs`"), "{refusal}");
    }
    assert_eq!(served.server.jobs("server").await.unwrap(), []);
}

async fn a_fixed_name_a_principal_or_a_stranger_returns_to_its_key(setup: Setup) {
    let site = Site::remote();
    let _served = setup.start(&site, site.service("server")).await;
    let name = match setup {
        Setup::Secrets | Setup::GatewayWithSecrets => "ann/1",
        Setup::Principals
        | Setup::Open
        | Setup::PolicyBehindGateway
        | Setup::GatewayWithPrincipals
        | Setup::OpenGateway => "ann/*",
    };
    for is_created in [true, false] {
        let outcome = run_once(setup.client(&site, name).await).await;
        assert_eq!(outcome, Ok((setup.user(name), Some(is_created))));
    }
}

async fn shared_jobs_make_a_prefix_one_owner(setup: Setup) {
    let site = Site::remote();
    let grants = Grants::new(Allowed::default().run("*").shared_jobs());
    let _served = setup
        .start(&site, site.service("server").rights(grants))
        .await;
    let first = setup.client(&site, "ann/*").await;
    let user = first.app_id().as_str().to_owned();
    let export = first.run("server", "export", &()).key("report");
    export.await.unwrap().accepted().await.unwrap();
    assert_eq!(run_once(first).await, Ok((user.clone(), Some(true))));

    let bob = setup.client(&site, "bob/*").await;
    assert_eq!(bob.jobs("server").await.unwrap(), []);
    assert_eq!(run_once(bob).await.unwrap().1, Some(true));

    let second = setup.client(&site, "ann/*").await;
    let [listed] = second.jobs("server").await.unwrap().try_into().unwrap();
    assert_eq!(
        (listed.user.as_ref(), listed.is_of_another_user),
        (Some(&user), false)
    );
    let aborted = second.steer("server", &listed.id, Signal::Abort).await;
    aborted.unwrap();
    assert_eq!(run_once(second).await, Ok((user, Some(false))));
}

#[tokio::test(start_paused = true)]
async fn a_gateways_shared_jobs_hold_at_a_server_without_a_policy() {
    let (setup, site) = (Setup::GatewayWithSecrets, Site::remote());
    let grants = Grants::new(Allowed::default().call("*").run("*").shared_jobs());
    let gateway = site.app("gateway").gateway().listen("gateway");
    let _gateway = with_secrets(gateway).rights(grants).start().await.unwrap();
    let _server = setup.connect(site.service("server").auth("server")).await;
    for (name, is_created) in [("ann/*", true), ("bob/*", true), ("ann/*", false)] {
        let outcome = run_once(setup.client(&site, name).await).await;
        assert_eq!(outcome.unwrap().1, Some(is_created), "{name}");
    }
}
