//! Limits the work for watch events, during which the tree is locked for all clients.
//!
//! That work is a product: operations of a multi, times persistent watches, times the cost of a permission
//! check. Each factor has a limit, but the product can take minutes. A committed transaction can't be
//! refused, so the work is charged to the watching connections. Once a budget is used up, those with at
//! least an average part of it are closed. Each namespace of a shared ensemble has its own budgets.

use crate::connection::{EventCosts, Namespace, PeriodCost};
use std::time::{Duration, Instant};

/// The budget of a period. One unit is an ordinary event, so this takes a few tenths of a second.
const UNITS_MAX: usize = 1 << 20;
/// No connection is closed for less, however many others there are.
const CONNECTION_UNITS_MIN: usize = 128;

/// The cost of one event for one connection.
#[derive(Clone, Copy)]
pub(crate) struct Work {
    pub(crate) units: usize,
    /// The part that also has a limit for each second. The others are the ordinary events of the
    /// ensemble's owner, who may use all of a member's time for them.
    pub(crate) rated_units: usize,
}

#[derive(Default)]
pub(crate) struct EventWork {
    /// The numbers of the current periods.
    lock_number: u64,
    second_number: u64,
    second_ends: Option<Instant>,
    /// Of the connections without a namespace.
    others: EventCosts,
}

impl EventWork {
    /// To be called whenever the tree is locked for transactions.
    pub(crate) fn begin(&mut self, now: Instant) {
        self.lock_number += 1;
        if self.second_ends.is_none_or(|end| now >= end) {
            self.second_ends = Some(now + Duration::from_secs(1));
            self.second_number += 1;
        }
    }

    /// Returns false if the connection must be closed.
    #[inline]
    pub(crate) fn charge(
        &mut self,
        own: &mut EventCosts,
        namespace: Option<&Namespace>,
        work: Work,
    ) -> bool {
        let mut of_namespace = namespace.map(|namespace| namespace.event_costs.lock());
        let all = of_namespace.as_deref_mut().unwrap_or(&mut self.others);
        if !add(&mut own.at_once, &mut all.at_once, self.lock_number, work.units) {
            return false;
        }
        work.rated_units == 0
            || add(&mut own.per_second, &mut all.per_second, self.second_number, work.rated_units)
    }
}

/// Adds `units` to the connection's `own` cost in this period, and to the cost of `all` connections with
/// the same budget. Returns whether the connection may continue.
#[inline]
fn add(own: &mut PeriodCost, all: &mut PeriodCost, period: u64, units: usize) -> bool {
    if all.period != period {
        *all = PeriodCost { period, ..PeriodCost::default() };
    }
    if own.period != period {
        *own = PeriodCost { period, ..PeriodCost::default() };
        all.connections += 1;
    }
    own.units += units;
    all.units += units;
    // A login moves a connection to a namespace that has not counted it.
    let average = || UNITS_MAX / all.connections.max(1);
    all.units <= UNITS_MAX || own.units < average().max(CONNECTION_UNITS_MIN)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_rated_work_adds_up_over_the_transactions_of_a_second() {
        let units = UNITS_MAX / 4;
        for (rated_units, expected) in [(0, 100), (units, 4)] {
            let (mut budget, mut costs) = (EventWork::default(), EventCosts::default());
            let mut apply = |now| {
                budget.begin(now);
                budget.charge(&mut costs, None, Work { units, rated_units })
            };
            let start = Instant::now();
            assert_eq!((0..100).take_while(|_| apply(start)).count(), expected);
            assert!(apply(start + Duration::from_secs(1)));
        }
    }

    #[test]
    fn a_namespace_that_exceeds_its_budget_closes_no_connection_of_another() {
        let (mut budget, [flooding, quiet]) =
            (EventWork::default(), ["a", "b"].map(Namespace::new));
        budget.begin(Instant::now());
        let work = Work { units: 2000, rated_units: 2000 };
        let mut charge =
            |namespace| budget.charge(&mut EventCosts::default(), Some(namespace), work);
        assert!((0..1000).filter(|_| charge(&flooding)).count() < 1000);
        assert!(charge(&quiet));
    }
}
