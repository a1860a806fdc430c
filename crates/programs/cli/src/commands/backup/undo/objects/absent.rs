//! Without the feature `kubernetes`, no value counts as an object. `change::readable` refuses to write one, and the flags
//! that select them.

use std::iter;

use backup::undo::{Action, Changes, Undo, deletions::Links};
use batch::Write;
use client::Client;
use proto::mvccpb::KeyValue;

use super::{Input, Selected, listing::Line, moment::Past};
use crate::{
    change::readable::{ApiServer, Findings},
    context::Context,
    fail::Done,
};

pub(super) struct Kubernetes<'a>(std::marker::PhantomData<&'a ()>);
pub(super) struct Objects;

impl<'a> Kubernetes<'a> {
    pub(super) fn new(_: &Context, _: &'a ApiServer) -> Done<Kubernetes<'a>> {
        Ok(Kubernetes(std::marker::PhantomData))
    }

    pub(super) async fn resolve(&mut self, _: &Client) -> Done {
        Ok(())
    }

    pub(super) fn selected(&self) -> Option<Selected> {
        None
    }

    pub(super) fn names(&self, _: &[u8]) -> bool {
        false
    }

    pub(super) fn root_of(&self, _: &[u8]) -> Option<String> {
        None
    }

    pub(super) fn is_object(&self, _: &[u8], _: &[u8]) -> bool {
        false
    }

    pub(super) fn links(&self, _: &KeyValue) -> Option<Links> {
        None
    }

    pub(super) async fn plan(
        &self,
        _: &Undo<'_>,
        _: &mut Input<'_>,
        _: Option<&mut Changes>,
        _: &mut Past<'_>,
    ) -> Done<Objects> {
        Ok(Objects)
    }

    pub(super) fn refuse(&self, _: &mut Objects, _: &[Action], _: &mut Findings) -> Done {
        Ok(())
    }

    pub(super) async fn write(&self, _: &mut Objects, _: &Undo<'_>, _: &mut dyn FnMut()) -> Done {
        Ok(())
    }

    pub(super) async fn verify(&self, _: &Objects, _: &Client, _: &mut dyn FnMut(String)) -> Done {
        Ok(())
    }
}

impl Objects {
    pub(super) fn lines(&self) -> impl Iterator<Item = Line> {
        iter::empty()
    }

    pub(super) fn puts(&self) -> impl Iterator<Item = &Write> {
        iter::empty()
    }

    pub(super) fn notes(&self, _: &str) -> String {
        String::new()
    }
}
