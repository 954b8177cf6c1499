//! Values of enums that a later build may extend.

use serde::{Deserialize, Serialize};
use std::fmt;

/// A value of the enum `T`, or a name that only another build knows.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(untagged)]
pub enum OrUnknown<T> {
    /// A value that this build knows.
    Known(T),
    /// The name on the page.
    Unknown(String),
}

impl<T: Copy> OrUnknown<T> {
    /// The value, if this build knows it.
    pub fn known(&self) -> Option<T> {
        match self {
            Self::Known(value) => Some(*value),
            Self::Unknown(_) => None,
        }
    }
}

impl<T: Default> Default for OrUnknown<T> {
    fn default() -> Self {
        Self::Known(T::default())
    }
}

impl<T> From<T> for OrUnknown<T> {
    fn from(value: T) -> Self {
        Self::Known(value)
    }
}

impl<T: PartialEq> PartialEq<T> for OrUnknown<T> {
    fn eq(&self, other: &T) -> bool {
        matches!(self, Self::Known(value) if value == other)
    }
}

impl<T: fmt::Display> fmt::Display for OrUnknown<T> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Known(value) => value.fmt(f),
            Self::Unknown(name) => name.fmt(f),
        }
    }
}
