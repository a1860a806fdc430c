//! Samples calls for [`crate::Insight`].

use bytes::Bytes;

use super::Call;
use crate::insight::{SAMPLED_EVERY, Sampled};

impl Call {
    /// Reports the call to `Insight` if it is selected for sampling.
    pub(crate) fn sample(&self, request: &Bytes) {
        let Some(insight) = &self.thread.common.insight else { return };
        if !self.thread.shard.method(self.method).started.value().is_multiple_of(SAMPLED_EVERY) {
            return;
        }
        let token = self.caller().and_then(|caller| caller.token.as_ref());
        let holder = token.and_then(|token| self.thread.member.summary.user_of_token(token));
        let user = holder.as_deref().or(self.caller().and_then(|caller| caller.common_name.as_deref()));
        (insight.sample)(&Sampled { method: self.method, request, remote: self.remote(), user });
    }
}
