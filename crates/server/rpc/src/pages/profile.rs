//! Profiles of the process, under `/debug/pprof/`.

use http::{HeaderValue, StatusCode, request::Parts};
use routes::Route;
use telemetry::profile::{self, Answer};

use super::{Page, page, query_values};

/// A profile, or the index. For some profiles, the request says how long to measure.
pub(super) async fn respond(request: &Parts, command_line: &[String]) -> Page {
    let path = request.uri.path().strip_prefix(Route::Profiles.path()).unwrap_or_default();
    let parameter = |name: &str| query_values(request, name).into_iter().next();
    let answer = profile::answer(path, &parameter, command_line);
    let made = match answer {
        Answer::Page(page) => page,
        Answer::Later(time, measurement) => {
            tokio::time::sleep(time).await;
            measurement.page()
        }
    };
    let status = StatusCode::from_u16(made.status).unwrap_or(StatusCode::INTERNAL_SERVER_ERROR);
    page(status, Some(HeaderValue::from_static(made.content_type)), made.body)
}
