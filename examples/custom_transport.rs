//! A custom transport that dials and listens on Unix sockets. Real programs can use the built-in `unix:PATH`.

#[cfg(not(unix))]
fn main() {}

#[cfg(unix)]
#[tokio::main]
async fn main() -> Result<(), Box<dyn std::error::Error>> {
    unix::run().await
}

#[cfg(unix)]
mod unix {
    use std::io::Write as _;

    use async_trait::async_trait;
    use nacp::connection::{Channel, Listener, Stages, Target, Transport, TransportError};
    use nacp::transport::Options;
    use nacp::{HandlerError, NApp};
    use tokio::net::{UnixListener, UnixStream};

    #[derive(Debug, Default)]
    struct Unix {
        options: Options,
    }

    #[async_trait]
    impl Transport for Unix {
        async fn dial(&self, target: &Target, _: &Stages) -> Result<Channel, TransportError> {
            let stream = UnixStream::connect(target.address()).await?;
            Ok(Channel::from_io(stream, &self.options).private())
        }

        async fn listen(&self, address: &str) -> Result<Box<dyn Listener>, TransportError> {
            Ok(Box::new(Accepting {
                listener: UnixListener::bind(address)?,
                path: address.to_owned(),
                options: self.options.clone(),
            }))
        }
    }

    #[derive(Debug)]
    struct Accepting {
        listener: UnixListener,
        path: String,
        options: Options,
    }

    #[async_trait]
    impl Listener for Accepting {
        async fn accept(&mut self) -> Option<Channel> {
            let (stream, _) = self.listener.accept().await.ok()?;
            Some(Channel::from_io(stream, &self.options))
        }

        fn local_address(&self) -> String {
            self.path.clone()
        }
    }

    impl Drop for Accepting {
        fn drop(&mut self) {
            // The file may already have been removed.
            let _ = std::fs::remove_file(&self.path);
        }
    }

    pub(super) async fn run() -> Result<(), Box<dyn std::error::Error>> {
        let path = std::env::temp_dir().join(format!("nacp-{}.sock", std::process::id()));
        let server = NApp::builder("server")
            .transport(Unix::default())
            .listen(path.display())
            .ability("shout", async |text: String| {
                Ok::<_, HandlerError>(text.to_uppercase())
            })
            .start()
            .await?;
        let app = NApp::builder("app")
            .transport(Unix::default())
            .start()
            .await?;
        app.connect(path.display().to_string()).await?;
        let loud: String = app.request("server", "shout", "over a unix socket").await?;
        writeln!(std::io::stdout(), "{loud}")?;
        app.terminate().await;
        server.terminate().await;
        Ok(())
    }
}
