//! Which stores a hub opens.

use std::time::Duration;

use nacp_hub::{HubConfig, HubIndex, HubSchedule, HubStoreError, Recurrence};

use super::rig::Hub;

fn open(key: &[u8], value: &str) -> Result<(), HubStoreError> {
    HubIndex::default().extend(vec![(key.to_vec(), hex::decode(value).unwrap())])
}

#[test]
fn a_hub_refuses_a_store_that_it_would_misread() {
    assert_eq!(
        open(&crate::stored::entry_key(0, "render", "k0"), "a0"),
        Err(HubStoreError::Foreign)
    );
    assert_eq!(
        open(b"HM", "a166666f726d617408"),
        Err(HubStoreError::NewerFormat(8))
    );
    assert_eq!(open(b"HM", "a166"), Err(HubStoreError::Damaged));
    assert_eq!(
        open(b"HR\0\0\0\0\0\0\0\x01", "a0"),
        Err(HubStoreError::Damaged)
    );
}

#[test]
fn a_store_that_holds_only_a_schedule_opens_again() {
    let mut config = HubConfig::new(["render"]);
    let hourly = Recurrence::every(Duration::from_secs(3600)).unwrap();
    config.schedules = vec![HubSchedule::new("s", "render", hourly)];
    let mut hub = Hub::new(config, None);
    hub.run();
    assert_eq!(hub.keys(b"H"), [&b"HM"[..], b"HSs"]);
    hub.restart();
}
