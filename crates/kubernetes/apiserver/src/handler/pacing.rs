//! Lets a network thread start only a few watches between two polls of its sockets. After a restart, thousands of
//! watches arrive within a second, and lease renewals must not wait for all of them.

use std::rc::Rc;

use tokio::{
    sync::Semaphore,
    task::{JoinSet, yield_now},
};

const AT_ONCE: usize = 4;

thread_local! {
    static TURNS: Rc<Semaphore> = Rc::new(Semaphore::new(AT_ONCE));
}

/// Waits behind the other watches of this thread.
pub(super) async fn turn() {
    let (turns, mut task) = (TURNS.with(Rc::clone), JoinSet::new());
    // This runs as a separate task, so that a request whose connection is stuck cannot keep holding the permit.
    task.spawn_local(async move {
        let _turn = turns.acquire().await;
        yield_now().await;
    });
    task.join_next().await;
}

#[cfg(test)]
mod tests {
    use std::cell::Cell;

    use tokio::task::{LocalSet, spawn_local};

    use super::*;

    #[tokio::test]
    async fn a_later_request_overtakes_a_crowd_of_watches() {
        let (tasks, begun) = (LocalSet::new(), Rc::new(Cell::new(0)));
        for _ in 0..1000 {
            let begun = Rc::clone(&begun);
            tasks.spawn_local(async move {
                turn().await;
                begun.set(begun.get() + 1);
            });
        }
        let request = async {
            // Each step of the request goes to the back of the thread's queue.
            for _ in 0..10 {
                spawn_local(async {}).await.unwrap();
            }
        };
        tasks.run_until(request).await;
        assert!(begun.get() < 100, "{begun:?}");
        tasks.await;
        assert_eq!(begun.get(), 1000);
    }
}
