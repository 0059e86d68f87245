use std::sync::Arc;

use nacp::{Ability, HandlerError, NApp, RequestError};
use serde::{Deserialize, Serialize};
use tokio::sync::Mutex;

#[derive(Debug, Serialize, Deserialize)]
struct OutOfStock {
    available: u32,
}

/// Takes a count, and returns the remaining stock.
const RESERVE: Ability<u32, Result<u32, OutOfStock>> = Ability::new("reserve");

async fn reserve(
    stock: Arc<Mutex<u32>>,
    count: u32,
) -> Result<Result<u32, OutOfStock>, HandlerError> {
    let mut stock = stock.lock().await;
    if count > *stock {
        return Ok(Err(OutOfStock { available: *stock }));
    }
    *stock -= count;
    Ok(Ok(*stock))
}

#[tokio::main]
async fn main() -> anyhow::Result<()> {
    let stock = Arc::new(Mutex::new(10));
    let inventory = NApp::builder("inventory")
        .listen("127.0.0.1:0")
        .serve(RESERVE, (stock, reserve))
        .start()
        .await?;
    let shop = NApp::builder("shop").start().await?;
    shop.connect(inventory.listen_addrs()[0]).await?;

    for count in [6, 6] {
        match RESERVE.request(&shop, "inventory", &count).await {
            Ok(Ok(remaining)) => println!("reserved; {remaining} remain"),
            Ok(Err(OutOfStock { available })) => println!("only {available} in stock"),
            Err(RequestError::Gone(_) | RequestError::UnknownApp(_)) => {
                println!("the inventory is down")
            }
            Err(error) => return Err(error.into()),
        }
    }
    shop.terminate().await;
    inventory.terminate().await;
    Ok(())
}
