use std::time::Instant;

use nacp_link::{Config, Node};
use nacp_proto::AppId;

fn main() -> Result<(), Box<dyn std::error::Error>> {
    let config = Config::new(AppId::new("worker")?).queue_max_count(4096);
    let mut node = Node::new(config, Instant::now(), 0.0, [0; 32])?;
    while let Some(transmit) = node.poll_transmit() {
        println!("to do: {transmit:?}");
    }
    Ok(())
}
