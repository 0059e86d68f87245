//! A value arrives, or the error says where it failed and what to do.

macro_rules! data {
    ($($item:item)+) => {
        $(#[derive(Debug, Clone, PartialEq, serde::Serialize, serde::Deserialize)] $item)+
    };
}

mod differential;
pub(crate) mod form;
mod javascript;
mod nested;
mod node;
mod pages;
mod paths;
