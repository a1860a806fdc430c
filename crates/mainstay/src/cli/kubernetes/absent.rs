//! Takes the place of the API server in a build without the feature `kubernetes`.

use std::process::ExitCode;

pub(super) use self::apiserver as kube_apiserver;
use super::{MISUSED, complain};

pub(super) fn apiserver(_: &[String]) -> ExitCode {
    complain(&format!("Error: {}\n", usertext::needs_feature("the API server", "kubernetes")));
    ExitCode::from(MISUSED)
}
