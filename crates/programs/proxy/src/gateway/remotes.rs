//! Selects the endpoint for the next connection.

use client::Health;

use crate::endpoints::Target;

/// Endpoints in weighted round-robin. Of the healthiest reachable endpoints, only those with the best (lowest)
/// priority are used.
#[derive(Debug)]
pub(crate) struct Remotes {
    remotes: Vec<Remote>,
}

#[derive(Debug)]
struct Remote {
    target: Target,
    in_service: bool,
    health: Health,
    /// Smooth weighted round-robin: grows by the endpoint's weight with each selection, and drops by the sum of all
    /// weights when this endpoint is selected.
    credit: i64,
}

/// An endpoint with weight 1 is chosen this many times as often as one with weight 0 (RFC 2782: "a very small
/// chance").
const FACTOR: i64 = 100;

impl Remotes {
    pub(crate) fn new(targets: Vec<Target>) -> Remotes {
        let remote = |target| Remote { target, in_service: true, health: Health::Unknown, credit: 0 };
        Remotes { remotes: targets.into_iter().map(remote).collect() }
    }

    /// Returns the index of the next endpoint, or `None` if none is in service.
    pub(crate) fn next(&mut self) -> Option<usize> {
        let in_service = || self.remotes.iter().filter(|remote| remote.in_service);
        let rank = |remote: &Remote| (remote.health.rank(), remote.target.priority);
        let best = in_service().map(rank).min()?;
        let mut total = 0;
        let mut chosen = None::<(i64, usize)>;
        for (at, remote) in self.remotes.iter_mut().enumerate() {
            if !remote.in_service || rank(remote) != best {
                continue;
            }
            let weight = (i64::from(remote.target.weight) * FACTOR).max(1);
            remote.credit += weight;
            total += weight;
            if chosen.is_none_or(|(credit, _)| remote.credit > credit) {
                chosen = Some((remote.credit, at));
            }
        }
        let (_, at) = chosen?;
        self.remotes[at].credit -= total;
        Some(at)
    }

    pub(crate) fn target(&self, at: usize) -> &Target {
        &self.remotes[at].target
    }

    /// Marks an endpoint as reachable or not. Returns whether that changed.
    pub(crate) fn set_in_service(&mut self, at: usize, in_service: bool) -> bool {
        let remote = &mut self.remotes[at];
        remote.credit = 0;
        std::mem::replace(&mut remote.in_service, in_service) != in_service
    }

    /// Records the result of a check. Returns the previous result.
    pub(crate) fn set_health(&mut self, at: usize, health: Health) -> Health {
        std::mem::replace(&mut self.remotes[at].health, health)
    }

    /// Indexes of the endpoints that could not be reached.
    pub(crate) fn out_of_service(&self) -> Vec<usize> {
        (0..self.remotes.len()).filter(|at| !self.remotes[*at].in_service).collect()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn remotes(records: &[(u16, u16)]) -> Remotes {
        let target = |(priority, weight): &(u16, u16)| Target {
            host: "h".into(),
            port: 1,
            priority: *priority,
            weight: *weight,
        };
        Remotes::new(records.iter().map(target).collect())
    }

    fn turns(remotes: &mut Remotes, count: usize) -> Vec<usize> {
        (0..count).filter_map(|_| remotes.next()).collect()
    }

    #[test]
    fn equal_endpoints_take_turns() {
        let mut equal = remotes(&[(0, 0), (0, 0), (0, 0)]);
        assert_eq!(turns(&mut equal, 6), [0, 1, 2, 0, 1, 2]);
        assert!(equal.set_in_service(1, false));
        assert!(!equal.set_in_service(1, false), "that is known");
        assert_eq!(equal.out_of_service(), [1]);
        let mut after = turns(&mut equal, 4);
        after.sort_unstable();
        assert_eq!(after, [0, 0, 2, 2]);
        assert!(equal.set_in_service(1, true));
        assert_eq!(equal.out_of_service(), Vec::<usize>::new());
    }

    #[test]
    fn weights_set_the_share_and_zero_is_rare() {
        let mut weighted = remotes(&[(0, 3), (0, 1), (0, 0)]);
        let turns = turns(&mut weighted, 401);
        let count = |at| turns.iter().filter(|turn| **turn == at).count();
        assert_eq!((count(0), count(1), count(2)), (300, 100, 1));
    }

    #[test]
    fn health_comes_before_priority_and_some_endpoint_is_always_used() {
        let mut classes = remotes(&[(20, 0), (10, 0), (10, 0)]);
        classes.set_health(1, Health::Silent);
        assert_eq!(turns(&mut classes, 2), [2, 2]);
        classes.set_health(2, Health::NotServing);
        assert_eq!(turns(&mut classes, 2), [0, 0]);
        classes.set_health(0, Health::NotServing);
        assert_eq!(turns(&mut classes, 2), [2, 2]);
        classes.set_health(1, Health::Serving);
        assert_eq!(turns(&mut classes, 2), [1, 1]);
    }

    #[test]
    fn the_best_reachable_priority_serves() {
        let mut classes = remotes(&[(20, 0), (10, 0), (10, 0)]);
        assert_eq!(turns(&mut classes, 4), [1, 2, 1, 2]);
        classes.set_in_service(1, false);
        classes.set_in_service(2, false);
        assert_eq!(turns(&mut classes, 2), [0, 0]);
        classes.set_in_service(0, false);
        assert_eq!(classes.next(), None);
        classes.set_in_service(2, true);
        assert_eq!(classes.next(), Some(2));
    }
}
