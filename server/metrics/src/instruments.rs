//! Metrics whose values are recorded when something happens.

use crate::definition::{Definition, Kind, LABELS_MAX};
use crate::distribution::Distribution;
use crate::report::{Report, Value};
use crate::sampling::{Sample, clock, ms};
use parking_lot::Mutex;
use std::collections::BTreeMap;
use std::sync::atomic::{AtomicI64, AtomicU64, Ordering::Relaxed};
use std::time::Instant;

const LABEL_BYTES_MAX: usize = 64;
/// Stands for all further values of a label.
pub const OTHER_LABEL: &str = "_other";

/// The label for a path: its first name, or `None` for the root. A name that is too long or would
/// need escaping becomes [`OTHER_LABEL`].
pub fn namespace(path: &str) -> Option<&str> {
    let name = path.split('/').find(|name| !name.is_empty())?;
    let is_plain = |byte: u8| byte.is_ascii_alphanumeric() || b"_-.".contains(&byte);
    let is_usable = name.len() <= LABEL_BYTES_MAX && name.bytes().all(is_plain);
    Some(if is_usable { name } else { OTHER_LABEL })
}

/// A metric with one number.
pub struct Number(pub(crate) &'static Definition, AtomicU64);

impl Number {
    pub(crate) const fn new(definition: &'static Definition) -> Self {
        Number(definition, AtomicU64::new(0))
    }

    /// Increases the value.
    pub fn add(&self, count: usize) {
        self.1.fetch_add(count as u64, Relaxed);
    }

    /// Replaces the value.
    pub fn set(&self, value: u64) {
        self.1.store(value, Relaxed);
    }

    /// The current value.
    pub fn get(&self) -> u64 {
        self.1.load(Relaxed)
    }

    /// Adds one until the result is dropped.
    pub fn hold(&self) -> impl Drop + '_ {
        struct Held<'a>(&'a AtomicU64);
        impl Drop for Held<'_> {
            fn drop(&mut self) {
                self.0.fetch_sub(1, Relaxed);
            }
        }
        self.add(1);
        Held(&self.1)
    }

    pub(crate) fn report(&self, report: &mut Report) {
        report.insert(self.0, "", Value::Number(self.get().into()));
    }
}

/// A metric with a series of values for each value of its label. A counter shows their sum.
pub struct Series(pub(crate) &'static Definition, Mutex<BTreeMap<String, Box<Distribution>>>);

impl Series {
    pub(crate) const fn new(definition: &'static Definition) -> Self {
        Series(definition, Mutex::new(BTreeMap::new()))
    }

    /// Records one value of a metric without a label.
    pub fn add(&self, value: f64) {
        self.add_labelled("", 1, value);
    }

    /// Records the milliseconds since `start`.
    pub fn add_ms_since(&self, start: Instant) {
        self.add(ms(start.elapsed()));
    }

    /// Records `value` for all events that the sample stands for.
    pub fn add_sample(&self, sample: Sample, value: f64) {
        self.add_labelled("", sample.weight, value);
    }

    /// Adds the milliseconds since the sample was taken.
    pub fn add_elapsed_ms(&self, sample: Sample) {
        self.add_sample(sample, ms(sample.at.elapsed()));
    }

    /// Records `value` under `label`, as if it had occurred `weight` times. Once the metric has
    /// `LABELS_MAX` labels, values of new labels are recorded under [`OTHER_LABEL`].
    pub fn add_labelled(&self, label: &str, weight: u32, value: f64) {
        let bounds = match self.0.kind {
            Kind::Histogram(bounds) => bounds,
            _ => &[],
        };
        let mut all = self.1.lock();
        let new_label = if all.len() < LABELS_MAX { label } else { OTHER_LABEL };
        let values = match all.get_mut(label) {
            Some(values) => values,
            None => all.entry(new_label.to_owned()).or_default(),
        };
        values.add(value, weight.into(), bounds, clock());
    }

    pub(crate) fn report(&self, report: &mut Report) {
        let mut all = self.1.lock().clone();
        if self.0.label.is_empty() {
            all.entry(String::new()).or_default();
        }
        for (label, mut values) in all {
            values.expire(clock());
            let value = match self.0.kind {
                Kind::Counter => Value::Number((values.sum as u64).into()),
                _ => Value::Distribution(values),
            };
            report.insert(self.0, &label, value);
        }
    }
}

/// Bytes of the transactions that this member has proposed.
pub static PROPOSAL_SIZES: Sizes = Sizes::new();
/// Bytes of the replies to clients, without their length prefix.
pub static RESPONSE_SIZES: Sizes = Sizes::new();

/// The last, smallest and largest of many sizes. Source: `BufferStats.java`.
pub struct Sizes {
    last: AtomicI64,
    min: AtomicI64,
    max: AtomicI64,
}

impl Sizes {
    const fn new() -> Self {
        Sizes { last: AtomicI64::new(-1), min: AtomicI64::new(i64::MAX), max: AtomicI64::new(-1) }
    }

    /// Records a size if it belongs to a sampled event or is a new extreme. Others are ignored, so
    /// that threads seldom compete for the cache line.
    #[inline]
    pub fn add(&self, bytes: usize, is_sample: bool) {
        let bytes = bytes as i64;
        if is_sample || bytes > self.max.load(Relaxed) || bytes < self.min.load(Relaxed) {
            self.last.store(bytes, Relaxed);
            self.min.fetch_min(bytes, Relaxed);
            self.max.fetch_max(bytes, Relaxed);
        }
    }

    /// The last, smallest and largest size; -1 before the first.
    pub fn get(&self) -> (i64, i64, i64) {
        let max = self.max.load(Relaxed);
        (self.last.load(Relaxed), self.min.load(Relaxed).min(max), max)
    }

    pub fn reset(&self) {
        self.last.store(-1, Relaxed);
        self.min.store(i64::MAX, Relaxed);
        self.max.store(-1, Relaxed);
    }
}
