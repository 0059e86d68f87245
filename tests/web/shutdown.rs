//! How `nacp::axum::serve` stops.

use std::io::{Read as _, Write as _};
use std::net::{SocketAddr, TcpStream};
use std::time::Duration;

use axum::Router;
use nacp::{HandlerError, NApp};
use tokio::net::TcpListener;
use tokio::task::{spawn_blocking, yield_now};

fn ask(mut socket: TcpStream) -> String {
    let request = "POST /one HTTP/1.1\r\nhost: localhost\r\ncontent-type: application/json\r\n\r\n";
    socket.write_all(request.as_bytes()).unwrap();
    let mut response = String::new();
    socket.read_to_string(&mut response).unwrap();
    response
}

/// The paused clock stands still while a blocking task runs, so the time for arrivals cannot end early.
#[tokio::test(start_paused = true)]
async fn a_connection_that_has_reached_the_port_is_answered_although_the_port_has_closed() {
    let app = NApp::builder("shop").ability("one", async |(): ()| Ok::<_, HandlerError>(1));
    let app = app.start().await.unwrap();
    let router = Router::new().merge(nacp::axum::http(&app).unwrap());
    let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
    let address: SocketAddr = listener.local_addr().unwrap();
    let waiting = [(); 3].map(|()| TcpStream::connect(address).unwrap());
    let client = spawn_blocking(move || {
        while TcpStream::connect(address).is_ok() {
            std::thread::yield_now();
        }
        waiting.map(ask)
    });
    let limit = Duration::from_secs(30);
    nacp::axum::serve(&app, listener, router, yield_now(), limit).await;
    for response in client.await.unwrap() {
        let (head, body) = response.split_once("\r\n\r\n").unwrap();
        assert_eq!((&head[..15], body), ("HTTP/1.1 200 OK", "1"));
        assert!(head.contains("connection: close"), "{head}");
    }
}
