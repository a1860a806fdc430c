//! Calls that the core answers in steps, so that other calls are served between them.

use quota::{Breakdown, Report, Scan, Survey};

use super::{Caller, Error, Port};

impl Port {
    /// The `max` largest children of `prefix`, of the keys that the caller may read, as this member has them.
    ///
    /// # Errors
    /// See [`Error`].
    pub async fn usage(&self, caller: Caller, prefix: &[u8], max: usize) -> Result<Breakdown, Error> {
        let mut scan = Box::new(Scan::new(prefix, max));
        while !scan.is_done() {
            scan = self.scan_step(caller.clone(), scan).await?;
        }
        Ok(scan.finish())
    }

    /// The limits of the caller and of the keys that it may read, with their use at this member.
    ///
    /// # Errors
    /// See [`Error`].
    pub async fn quotas(&self, caller: Caller) -> Result<Report, Error> {
        let mut survey = Box::<Survey>::default();
        while !survey.is_done() {
            survey = self.survey_step(caller.clone(), survey).await?;
        }
        Ok(survey.finish())
    }
}
