use nacp::CallError;
use serde::{Deserialize, Serialize};
use tokio::sync::Mutex;

#[derive(Debug, Serialize, Deserialize, thiserror::Error)]
#[error("out of stock")]
struct OutOfStock {
    available: u32,
}

#[nacp::service(cancel)]
trait Inventory {
    /// Returns the remaining stock.
    async fn reserve(&self, count: u32) -> Result<u32, OutOfStock>;
}

struct Shelf(Mutex<u32>);

impl Inventory for Shelf {
    async fn reserve(&self, count: u32) -> Result<u32, OutOfStock> {
        let mut stock = self.0.lock().await;
        if count > *stock {
            return Err(OutOfStock { available: *stock });
        }
        *stock -= count;
        Ok(*stock)
    }
}

#[tokio::main]
async fn main() -> anyhow::Result<()> {
    let inventory = InventoryClient::local(Shelf(Mutex::new(10))).await?;
    for count in [6, 6] {
        match inventory.reserve(count).await {
            Ok(remaining) => println!("reserved; {remaining} remain"),
            Err(CallError::Service(error)) => println!("only {} in stock", error.available),
            Err(error) => return Err(error.into()),
        }
    }
    Ok(())
}
