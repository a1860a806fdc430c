//! Without the feature `kubernetes`, `history` needs a key.

use backup::history::Version;

use crate::{
    context::Context,
    fail::{Done, Failed},
    kv::Span,
    output::Format,
};

pub(super) enum Objects {}

impl Objects {
    pub(super) async fn new(_: &Context) -> Done<(Objects, Span)> {
        Err(Failed::misused(usertext::needs_feature("history without a key", "kubernetes")))
    }

    pub(super) fn add(&mut self, _: &Version, _: bool) {
        match *self {}
    }

    pub(super) fn print(self, _: Format) -> Done {
        match self {}
    }
}
