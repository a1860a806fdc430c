//! KV.Range and KV.RangeStream. Replies are streamed from the store in limited memory.

use std::{pin::pin, rc::Rc};

use proto::etcdserverpb::RangeRequest;

use crate::{
    body::Charged,
    call::{Call, Form},
    errors::Reason,
    fairness::Queue,
    validate,
};
use serve::exchange::End;

use super::checked;

pub(super) async fn range(call: &mut Call) -> Result<(), End> {
    let request = call.unary_request_as(Form::range()).await?;
    let check = |request: &RangeRequest| {
        call.admit(request.serializable)?;
        validate::range(request)
    };
    let request = checked(request, check)?;
    if !request.range_end.is_empty()
        && let Some(queue) = call.queue_in_force()
    {
        return Box::pin(queued_list(call, queue, request)).await;
    }
    let caller = call.take_caller();
    let body = call.exchange.wait(pin!(call.thread.member.port.range(caller, request))).await?;
    let Some(body) = call.answer_body(body.map_err(Reason::from)?)? else { return Ok(()) };
    // Boxed, because its state would otherwise enlarge the state of every call.
    Box::pin(call.send_body(Charged::new(body, call.rows_charge())?)).await
}

/// A list beside other users.
async fn queued_list(call: &mut Call, queue: Rc<Queue>, request: RangeRequest) -> Result<(), End> {
    let permit = call.wait_to_list(Rc::clone(&queue)).await?;
    let caller = call.take_caller();
    let body = call.exchange.wait(pin!(call.thread.member.port.range(caller, request))).await?;
    drop(permit);
    let body = body.map_err(Reason::from)?;
    queue.listed(body.encoded_len());
    let Some(body) = call.answer_body(body)? else { return Ok(()) };
    call.send_body(Charged::new(body, call.rows_charge())?).await
}

pub(super) async fn range_stream(call: &mut Call) -> Result<(), End> {
    call.begin_stream()?;
    let request: RangeRequest = call.stream_request().await?;
    validate::range_stream(&request)?;
    let chunk_bytes = call.thread.common.limits.request_bytes_max;
    let caller = call.take_caller();
    let mut chunks = call.thread.member.port.range_stream(caller, request, chunk_bytes);
    let mut charge = call.rows_charge();
    while let Some(mut chunk) = call.exchange.wait(pin!(chunks.next())).await?.map_err(Reason::from)? {
        charge.raise_to(chunk.memory())?;
        call.send_wrapped(chunk).await?;
    }
    Ok(())
}
