//! Runs several attempts in parallel, so that one that hangs does not block the others.

use std::time::Duration;

use tokio::{task::JoinSet, time::sleep};

/// Time after which the next attempt starts, even if the previous one has not failed yet.
const HEAD_START: Duration = Duration::from_millis(250);

/// Returns the first success. Each attempt starts when the previous one has failed or has taken too long. The
/// remaining attempts are cancelled when this future ends.
///
/// # Errors
/// Returns the last error, or `none` if there are no attempts.
pub(crate) async fn first<T, E, F>(tries: impl IntoIterator<Item = F>, none: E) -> Result<T, E>
where
    F: Future<Output = Result<T, E>> + Send + 'static,
    T: Send + 'static,
    E: Send + 'static,
{
    let mut waiting = tries.into_iter().peekable();
    let mut trying = JoinSet::new();
    let mut failure = none;
    trying.extend(waiting.next());
    loop {
        tokio::select! {
            tried = trying.join_next() => match tried {
                None => return Err(failure),
                Some(Ok(Ok(done))) => return Ok(done),
                Some(Ok(Err(error))) => failure = error,
                // A panic counts as a failure.
                Some(Err(_)) => {}
            },
            () = sleep(HEAD_START), if waiting.peek().is_some() => {}
        }
        trying.extend(waiting.next());
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_hanging_attempt_does_not_block_others() {
        let runtime = tokio::runtime::Builder::new_current_thread().enable_time().build().unwrap();
        runtime.block_on(async {
            // `+` succeeds, `-` fails, all others hang. Each attempt returns its position.
            let run = async |tries: &'static str| {
                let tries = tries.char_indices().map(|(at, how)| async move {
                    match how {
                        '+' => Ok(at),
                        '-' => Err(at),
                        _ => std::future::pending().await,
                    }
                });
                first(tries, usize::MAX).await
            };
            for (tries, outcome) in
                [("++", Ok(0)), ("-+", Ok(1)), (".-+", Ok(2)), ("--", Err(1)), ("", Err(usize::MAX))]
            {
                assert_eq!(run(tries).await, outcome, "{tries}");
            }
        });
    }
}
