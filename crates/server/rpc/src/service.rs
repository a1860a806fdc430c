//! The handlers of all methods that do more than pass on a request. [`crate::method`] lists the handler of
//! each method.

use std::pin::pin;

use node::{Answered, AuthCall, AuthReply, Caller};
use prost::{Message, Name};
use proto::{EncodedPut, etcdserverpb::PutResponse};

use crate::{
    body::Charged,
    call::{Call, Failure, Form, Unproposed},
    errors::{Reason, Status},
    method::{Method, for_methods},
    port::Port,
    validate,
};
use serve::{exchange::End, message};

mod auth;
mod claim;
mod effects;
mod election;
mod follow;
mod health;
mod inner;
mod lease;
mod lock;
mod range;
mod snapshot;
mod watch;

#[cfg(test)]
pub(crate) use watch::ANSWERS_WAITING_MAX;

/// Serves a call until it ends.
pub(crate) async fn run(call: &mut Call) {
    let result = if call.has_memory() { dispatch(call).await } else { Err(Status::over_budget().into()) };
    call.finish(result);
}

/// Runs the handler of a call's method.
///
/// # Errors
/// Returns the status of a failed call.
async fn dispatch(call: &mut Call) -> Result<(), End> {
    match call.method {
        Method::Put => put(call).await.map_err(|failure| call.end_of(failure)),
        Method::Range => range::range(call).await,
        Method::Txn => {
            let ops_max = call.thread.common.limits.txn_ops_max;
            let check = |request: &_| validate::txn(request, ops_max);
            let writes = |request: &_| !node::is_read_only(request);
            let result = streamed(call, Form::txn(), check, writes, Port::txn_streamed).await;
            result.map_err(|failure| call.end_of(failure))
        }
        // Boxed, because the futures of rare calls would otherwise enlarge the future of every frequent call.
        _ => Box::pin(dispatch_rare(call)).await,
    }
}

macro_rules! handler {
    ($call:ident, (frequent)) => {
        unreachable!("dispatched before")
    };
    ($call:ident, (pass $method:ident)) => {
        handler!($call, (pass $method, unchecked))
    };
    ($call:ident, (pass $method:ident, $($check:ident)::+)) => {
        Box::pin(unary($call, $($check)::+, Port::$method)).await
    };
    ($call:ident, (auth $variant:ident)) => {{
        let run = async |port: &Port, caller, request| {
            match port.auth(caller, AuthCall::$variant(request)).await? {
                AuthReply::$variant(reply) => Ok(reply),
                other => Err(wrong_reply(&other)),
            }
        };
        Box::pin(unary($call, unchecked, run)).await
    }};
    ($call:ident, (run $($function:ident)::+)) => {
        Box::pin($($function)::+($call)).await
    };
}

macro_rules! handlers {
    ($($variant:ident $service:literal $method:literal $kind:ident [$($route:literal)*] $handler:tt;)*) => {
        async fn dispatch_rare(call: &mut Call) -> Result<(), End> {
            match call.method {
                $(Method::$variant => handler!(call, $handler),)*
            }
        }
    };
}

for_methods!(handlers);

fn unchecked<Q>(_: &Q) -> Result<(), Reason> {
    Ok(())
}

fn wrong_reply(reply: &AuthReply) -> Reason {
    Reason::Other(format!("unexpected reply from the member: {reply:?}"))
}

/// Handles a method with one request and one reply: reads and checks the request, runs it, and answers.
///
/// # Errors
/// Returns the status of a failed call.
async fn unary<Q: Message + Name + Default, P: Message, E: Into<Reason>>(
    call: &mut Call,
    check: impl FnOnce(&Q) -> Result<(), Reason>,
    run: impl AsyncFnOnce(&Port, Caller, Q) -> Result<P, E>,
) -> Result<(), End> {
    let result: Result<(), Failure> = async {
        let unproposed = Unproposed::new();
        let request = call.unary_request().await.map_err(|end| unproposed.refuse(end))?;
        call.admit(matches!(call.method, Method::Status | Method::Defragment))
            .map_err(|reason| unproposed.refuse(reason))?;
        let request = checked(request, check).map_err(|reason| unproposed.refuse(reason))?;
        let caller = call.take_writer();
        let proposed = unproposed.propose();
        let answer = call.exchange.wait(pin!(run(&call.thread.member.port, caller, request))).await?;
        let reply = answer.map_err(|error| proposed.verdict(error))?;
        let Some(framed) = call.answer(message::append, &reply)? else { return Ok(()) };
        drop(reply);
        Ok(Box::pin(call.send_framed(framed)).await?)
    }
    .await;
    result.map_err(|failure| call.end_of(failure))
}

/// Like [`unary`], for a reply that may be too large for memory.
async fn streamed<Q: Message + Name + Default, P: Message>(
    call: &mut Call,
    form: Form<Q>,
    check: impl FnOnce(&Q) -> Result<(), Reason>,
    writes: impl FnOnce(&Q) -> bool,
    run: impl AsyncFnOnce(&Port, Caller, Q) -> Result<Answered<P>, node::Error>,
) -> Result<(), Failure> {
    let unproposed = Unproposed::new();
    let request = call.unary_request_as(form).await.map_err(|end| unproposed.refuse(end))?;
    let check = |request: &Q| {
        call.admit(false)?;
        call.writes = writes(request);
        check(request)
    };
    let request = checked(request, check).map_err(|reason| unproposed.refuse(reason))?;
    let caller = call.take_writer();
    let proposed = unproposed.propose();
    let answer = call.exchange.wait(pin!(run(&call.thread.member.port, caller, request))).await?;
    let framed = match answer.map_err(|error| proposed.verdict(error))? {
        Answered::Whole(reply) => call.answer(message::append, &reply)?,
        Answered::Streamed(body) => {
            return Ok(Box::pin(call.send_body(Charged::new(body, call.rows_charge())?)).await?);
        }
    };
    let Some(framed) = framed else { return Ok(()) };
    Ok(Box::pin(call.send_framed(framed)).await?)
}

/// KV.DeleteRange.
async fn delete_range(call: &mut Call) -> Result<(), End> {
    let result =
        streamed(call, Form::decoded(), validate::delete_range, |_| true, Port::delete_range_streamed).await;
    result.map_err(|failure| call.end_of(failure))
}

/// Returns a request if it is valid. Handlers do not inspect their requests themselves, because a borrowed value would
/// take up space in the handler's future.
fn checked<Q>(request: Q, check: impl FnOnce(&Q) -> Result<(), Reason>) -> Result<Q, Reason> {
    check(&request)?;
    Ok(request)
}

/// KV.Put.
async fn put(call: &mut Call) -> Result<(), Failure> {
    let unproposed = Unproposed::new();
    let put = call.unary_request_as(Form::encoded_put()).await.map_err(|end| unproposed.refuse(end))?;
    let answer = propose(call, put).map_err(|reason| unproposed.refuse(reason))?;
    let proposed = unproposed.propose();
    let answer = call.exchange.wait(pin!(answer)).await?;
    let framed = call.answer(append_put, &answer.map_err(|error| proposed.verdict(error))?)?;
    let Some(framed) = framed else { return Ok(()) };
    // Boxed, because this future would otherwise enlarge the future of every call.
    Ok(Box::pin(call.send_framed(framed)).await?)
}

/// Sends a put to the member. The message is neither decoded nor shared: it is copied into the raft entry, and then
/// kept for the log of slow calls.
fn propose(
    call: &mut Call,
    put: EncodedPut,
) -> Result<impl Future<Output = Result<PutResponse, node::Error>> + use<>, Reason> {
    let checked = call.admit(false).and_then(|()| validate::encoded_put(&put));
    let caller = call.take_writer();
    let answer = checked.map(|()| call.thread.member.port.put_encoded(caller, &put));
    call.keep_request(put.into_message());
    answer
}

/// Appends the reply to a put, which is usually nothing but a header.
fn append_put(reply: &PutResponse, len: usize, out: &mut Vec<u8>) {
    match reply {
        PutResponse { header: Some(header), prev_kv: None } => header.push_field(out),
        _ => message::append(reply, len, out),
    }
}

/// Cluster.MemberPromote, which only the leader can answer.
async fn member_promote(call: &mut Call) -> Result<(), End> {
    let member = call.thread.member.clone();
    unary(call, unchecked, async |_: &Port, caller, request| member.member_promote(caller, request).await)
        .await
}
