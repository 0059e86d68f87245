use nacp::events::Subscription;
use nacp::service::Watch;
use nacp::{HandlerError, NApp};
use nacp_test_support::deadline::within;

use crate::{Line, Order, Receipt, Store, Tab};

/// Three other users, whom a test must not disturb.
pub(crate) struct Bystanders {
    news: Subscription,
    stock: Watch<Line, HandlerError>,
    idle: Tab,
    _busy: [Tab; 2],
}

impl Bystanders {
    pub(crate) const APPS: [&str; 3] = ["subscriber/1", "watcher/1", "idler/1"];

    pub(crate) async fn start([subscriber, watcher, idle]: [Tab; 3]) -> Self {
        let news = subscriber.app.subscribe("shop", "news:*");
        let news = within("the subscription", news).await.unwrap();
        let mut stock = watcher.shop.stock(Order::new(0));
        within("the watch", stock.recv()).await.unwrap();
        // Behind a gateway, only this gives it a link.
        within("a call", idle.shop.quote(Order::new(0)))
            .await
            .unwrap();
        Self {
            news,
            stock,
            idle,
            _busy: [subscriber, watcher],
        }
    }

    pub(crate) async fn assert_served(&mut self, server: &NApp, store: &Store) {
        let line = Line::new(store.stock.borrow().quantity + 1);
        server.emit("news:stock", &line).unwrap();
        let event = within("the subscriber's event", self.news.next()).await;
        assert_eq!(event.unwrap().decode::<Line>().unwrap(), line);

        store.stock.send_replace(line.clone());
        let update = async { while self.stock.recv().await.unwrap() != line {} };
        within("the watcher's update", update).await;

        let quote = within("the idler's call", self.idle.shop.quote(Order::new(0))).await;
        assert_eq!(quote.unwrap(), Receipt::new("idler", 0));
    }
}
