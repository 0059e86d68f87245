use std::num::NonZeroUsize;
use nacp_bus::{EventBus, Pattern};

fn main() -> Result<(), Box<dyn std::error::Error>> {
    let bus = EventBus::new();

    let id = bus.listen(&Pattern::parse("order:*:paid")?, |event| {
        println!("{} paid {}", event.name(), event.payload());
    });
    let mut stream = bus.stream(&Pattern::parse("order:17:*")?, NonZeroUsize::new(64).ok_or("zero")?);

    bus.emit("order:17:paid", &250);

    let item = stream.try_recv()?; // or `stream.recv().await`, under any runtime
    assert_eq!((&*item.name, item.payload), ("order:17:paid", 250));

    bus.off(id);
    Ok(())
}
