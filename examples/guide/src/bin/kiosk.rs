use std::future::ready;

use nacp::auth::{Admission, Applicant};
use nacp::{HandlerError, JobContext, NApp};
use tokio::sync::watch;

/// A real policy looks the token up in a session store.
async fn session(applicant: Applicant) -> Admission {
    let token = applicant.auth.and_then(|it| it.decode::<String>().ok());
    match token.as_deref() {
        Some("token-1") => Admission::admit().principal("ann"),
        Some("token-2") => Admission::admit().principal("bob"),
        Some(_) => Admission::refuse(),
        None => Admission::logged_out(),
    }
}

async fn statement(ctx: JobContext, (): ()) -> Result<String, HandlerError> {
    let user = ctx
        .user()
        .ok_or_else(|| HandlerError::rejected("no user"))?;
    Ok(format!("statement of {user}"))
}

#[tokio::main]
async fn main() -> anyhow::Result<()> {
    let bank = NApp::builder("bank")
        .policy_with(session)
        .job("statement", statement)
        .listen("127.0.0.1:0")
        .start()
        .await?;

    let (token, current) = watch::channel("token-1");
    let kiosk = NApp::builder("kiosk")
        .auth_with(move || ready(anyhow::Ok(*current.borrow())))
        .start()
        .await?;
    let address = bank.listen_addrs()[0];
    kiosk.connect(format!("bank@{address}")).forever()?;

    for next in ["token-1", "token-2"] {
        token.send_replace(next);
        kiosk.reauthenticate();
        let mut job = kiosk.run("bank", "statement", &()).key("may").await?;
        println!("{}", job.response::<String>().await?);
    }
    kiosk.terminate().await;
    Ok(())
}
