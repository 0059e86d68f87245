//! Serves the generated clients of `.ci/openapi`. It prints its URL, and runs until it is stopped.

mod values;

use std::collections::{BTreeMap, BTreeSet};
use std::io::Write as _;
use std::net::SocketAddr;

use axum::Router;
use axum::routing::get;
use bytes::Bytes;
use nacp::jobs::TypedContext;
use nacp::stream::{Receiver, Sender};
use nacp::{HandlerError, JobContext, NApp};
use serde_json::Value;
use tokio::net::TcpListener;
use tokio::sync::watch;

use values::{
    Bounded, Edit, Export, Filter, Lists, Maps, Marker, Moment, Numbers, Options, Paper, Place,
    Point, Refusal, Serial, Size, Sparse, Stored, Target, Texts, Tree,
};

#[derive(Default)]
struct Host {
    /// The keys of the jobs that may finish.
    released: watch::Sender<BTreeSet<String>>,
}

impl Host {
    async fn hold(&self, ctx: TypedContext<u8>) -> Result<(), HandlerError> {
        ctx.progress(&7)?;
        let key = ctx.key().ok_or("the job needs a key")?;
        let mut released = self.released.subscribe();
        released.wait_for(|keys| keys.contains(key)).await?;
        Ok(())
    }
}

macro_rules! services {
    (calls { $($call:ident: $value:ty,)* } jobs { $($job:ident: $result:ty,)* }) => {
        /// Each method returns its argument.
        #[nacp::service(schema)]
        trait Echo {
            $(async fn $call(&self, value: $value) -> Result<$value, HandlerError>;)*
            /// Returns its argument as an error.
            async fn refuse(&self, value: Refusal) -> Result<bool, Refusal>;
        }

        impl Echo for Host {
            $(async fn $call(&self, value: $value) -> Result<$value, HandlerError> {
                Ok(value)
            })*

            async fn refuse(&self, value: Refusal) -> Result<bool, Refusal> {
                Err(value)
            }
        }

        /// Each job reports the progress 7, and returns its argument once it is released.
        #[nacp::service(schema)]
        trait Held {
            $(async fn $job(&self, ctx: TypedContext<u8>, value: $result) -> Result<$result, HandlerError>;)*
            async fn unit(&self, ctx: TypedContext<u8>) -> Result<(), HandlerError>;
            /// Lets the job with a key finish.
            #[nacp(idempotent)]
            async fn release(&self, key: String) -> Result<(), HandlerError>;
        }

        impl Held for Host {
            $(async fn $job(&self, ctx: TypedContext<u8>, value: $result) -> Result<$result, HandlerError> {
                self.hold(ctx).await.map(|()| value)
            })*

            async fn unit(&self, ctx: TypedContext<u8>) -> Result<(), HandlerError> {
                self.hold(ctx).await
            }

            async fn release(&self, key: String) -> Result<(), HandlerError> {
                self.released.send_modify(|keys| _ = keys.insert(key));
                Ok(())
            }
        }
    };
}

services! {
    calls {
        boolean: bool,
        text: String,
        unsigned: u64,
        huge: i128,
        unit: (),
        optional: Option<u32>,
        list: Vec<Point>,
        table: BTreeMap<u32, String>,
        json: Value,
        numbers: Numbers,
        texts: Texts,
        moment: Moment,
        bounded: Bounded,
        options: Options,
        lists: Lists,
        maps: Maps,
        newtype: Serial,
        tree: Tree,
        documented: Paper,
        external: Filter,
        internal: Target,
        adjacent: Edit,
        untagged: Place,
        shapes: Size,
        flattened: Marker,
        extended: Export,
    }
    jobs {
        record: Point,
        located: Stored,
        sparse: Sparse,
        number: u32,
        text: String,
        optional: Option<Point>,
        list: Vec<Point>,
        table: BTreeMap<u32, String>,
        documented: Paper,
        internal: Target,
        external: Filter,
        untagged: Place,
        flattened: Marker,
        maybe: Option<u32>,
        words: Vec<String>,
        targets: Vec<Target>,
        json: Value,
    }
}

#[nacp::service(schema)]
trait Files {
    /// Returns its name and its content.
    async fn write(
        &self,
        ctx: JobContext,
        name: String,
        chunks: Receiver<Bytes>,
    ) -> Result<(String, Vec<u8>), HandlerError>;

    /// Sends a text several times.
    async fn read(
        &self,
        ctx: JobContext,
        text: String,
        times: u8,
        chunks: Sender<Bytes>,
    ) -> Result<(), HandlerError>;

    /// Sends its other parameters as events.
    async fn follow(
        &self,
        ctx: JobContext,
        paper: Paper,
        point: Option<Point>,
        items: Sender<(Paper, Option<Point>)>,
    ) -> Result<(), HandlerError>;
}

impl Files for Host {
    async fn write(
        &self,
        _: JobContext,
        name: String,
        mut chunks: Receiver<Bytes>,
    ) -> Result<(String, Vec<u8>), HandlerError> {
        let mut content = Vec::new();
        while let Some(chunk) = chunks.recv().await? {
            content.extend(chunk);
        }
        Ok((name, content))
    }

    async fn read(
        &self,
        _: JobContext,
        text: String,
        times: u8,
        mut chunks: Sender<Bytes>,
    ) -> Result<(), HandlerError> {
        for _ in 0..times {
            chunks.send(Bytes::from(text.clone())).await?;
        }
        Ok(())
    }

    async fn follow(
        &self,
        _: JobContext,
        paper: Paper,
        point: Option<Point>,
        mut items: Sender<(Paper, Option<Point>)>,
    ) -> Result<(), HandlerError> {
        Ok(items.send((paper, point)).await?)
    }
}

#[tokio::main]
async fn main() -> anyhow::Result<()> {
    let app = NApp::builder("echo")
        .handlers(Echo::into_handlers(Host::default()))
        .handlers(Held::into_handlers(Host::default()))
        .handlers(Files::into_handlers(Host::default()));
    let app = app.start().await?;
    let document = nacp::axum::openapi::<(EchoClient, HeldClient, FilesClient)>("/api");
    let router = Router::new()
        .nest("/api", nacp::axum::http(&app)?)
        .route("/openapi.json", get(document.to_string()));
    let listener = TcpListener::bind("127.0.0.1:0").await?;
    writeln!(std::io::stdout(), "http://{}", listener.local_addr()?)?;
    let service = router.into_make_service_with_connect_info::<SocketAddr>();
    Ok(axum::serve(listener, service).await?)
}
