//! The `hub` command.

use tokio::task::JoinSet;

use crate::args::HubArgs;
use crate::exit::Exit;
use crate::failure::{Failure, Stop};
use crate::interrupt::Interrupt;
use crate::output::Output;
use crate::service::{Config, Role, Service};

pub(crate) async fn run(
    args: HubArgs,
    output: &mut Output,
    interrupt: &Interrupt,
) -> Result<(), Stop> {
    let only_checks = args.check;
    let mut service = Service::prepare(move || load(&args), output.notes()).await?;
    let hub = service.config().hub.clone();
    let store = hub.store()?;
    let backups = hub.backups()?;
    if let Some(backups) = &backups {
        backups.check(output.notes())?;
    }
    if only_checks {
        store.check(output.notes()).await?;
        return service.report_valid(output);
    }
    service.serve_metrics(None).await?;
    let standby_error = service.standby_error();
    let start = store.start_hub(service.builder(), hub.to_config(), &standby_error);
    let (node, file) = if store.supports_standby() {
        match service.stand_by(start, output, interrupt).await? {
            Some(started) => started?,
            None => return Ok(()),
        }
    } else {
        interrupt.guard("start", start).await?
    };
    // Only now, so that a store which the hub refuses does not replace the backup.
    let mut tasks = JoinSet::new();
    if let Some((backups, file)) = backups.zip(file) {
        tasks.spawn(backups.run(file, node.app_id().clone()));
    }
    match service
        .serve(&node, node.fenced(), output, interrupt)
        .await?
    {
        None => Ok(()),
        // A new process returns as a standby without this one's stale metrics.
        Some(()) => {
            let message =
                "this hub has lost its lease on the store, or the store has gone back in time";
            let failure = Failure::new(Exit::LinkLost, "store", "fenced", message);
            Err(failure.hint("start it again to make it a standby").into())
        }
    }
}

fn load(args: &HubArgs) -> Result<Config, Failure> {
    let mut config = Config::load(Role::Hub, args.config.as_deref())?;
    if !args.listen.is_empty() {
        config.listen.clone_from(&args.listen);
    }
    config.metrics = args.metrics.clone().or(config.metrics);
    config.hub = config.hub.with_args(args, &config.folder)?;
    Ok(config)
}
