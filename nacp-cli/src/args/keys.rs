use std::path::PathBuf;

use clap::Args;
use nacp::proto::AppId;

const EXAMPLES: &str = "\
Examples:
  nacp-cli keys                    create a certificate authority (CA)
  nacp-cli keys worker client      issue a certificate for each app
  nacp-cli keys worker --days 30   renew one; running apps pick it up
  nacp-cli keys 'worker/*'         one for a name prefix: worker@.pem

Then, from the same folder:
  nacp-cli serve tls://127.0.0.1:7420 --as worker --keys .
  nacp-cli call -t worker@tls://127.0.0.1:7420 --as client --keys . add ...

ca.key can impersonate any app, so keep it off the apps' machines. They need
only ca.pem and their own certificate and key. To use an existing CA, save it
as ca.pem and ca.key.";

/// Create a CA and certificates for mutual TLS
#[derive(Debug, Clone, Args)]
#[command(after_long_help = EXAMPLES)]
pub(crate) struct KeysArgs {
    /// Apps to issue certificates for; omit to create the CA
    pub(crate) apps: Vec<AppId>,

    /// Folder of the CA and the certificates
    #[arg(long, value_name = "FOLDER", default_value = ".")]
    pub(crate) dir: PathBuf,

    /// Validity period of app certificates
    #[arg(long, value_name = "DAYS", default_value = "365", value_parser = clap::value_parser!(u32).range(1..=36_500))]
    pub(crate) days: u32,
}
