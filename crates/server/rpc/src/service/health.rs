//! grpc.health.v1. There is a single service, with an empty name, which is "serving" unless the member
//! has an outage (contract/semantics.md 11.7, and its row in deviations.tsv).

use std::pin::pin;

use node::Outage;
use proto::health::{
    HealthCheckRequest, HealthCheckResponse, HealthListRequest, HealthListResponse,
    health_check_response::ServingStatus,
};

use crate::{
    call::Call,
    errors::{Code, Reason, Status},
};
use serve::exchange::End;

pub(super) async fn check(call: &mut Call) -> Result<(), End> {
    let request: HealthCheckRequest = call.unary_request().await?;
    call.admit(false)?;
    if !request.service.is_empty() {
        return Err(Reason::UnknownHealthService.into());
    }
    let status = status(call.thread.member.summary.outages().current());
    call.send(&reply(status)).await
}

pub(super) async fn list(call: &mut Call) -> Result<(), End> {
    let _: HealthListRequest = call.unary_request().await?;
    call.admit(false)?;
    let status = status(call.thread.member.summary.outages().current());
    let statuses = [(String::new(), reply(status))].into();
    call.send(&HealthListResponse { statuses }).await
}

/// Sends the status, and then each change of it.
pub(super) async fn watch(call: &mut Call) -> Result<(), End> {
    call.begin_stream()?;
    let request: HealthCheckRequest = call.stream_request().await?;
    let mut outages = call.thread.outage.subscribe();
    let mut sent = None;
    loop {
        let outage = *outages.borrow_and_update();
        let status = if request.service.is_empty() { status(outage) } else { ServingStatus::ServiceUnknown };
        if sent.replace(status) != Some(status) {
            call.send(&reply(status)).await?;
        }
        match call.exchange.wait(pin!(outages.changed())).await {
            Ok(Ok(())) => {}
            Ok(Err(_)) | Err(End::Gone) => return Err(End::Gone),
            Err(End::Failed(_)) => return Err(Status::new(Code::Canceled, "Stream has ended.").into()),
        }
    }
}

fn status(outage: Option<Outage>) -> ServingStatus {
    if outage.is_some() { ServingStatus::NotServing } else { ServingStatus::Serving }
}

fn reply(status: ServingStatus) -> HealthCheckResponse {
    HealthCheckResponse { status: status.into() }
}
