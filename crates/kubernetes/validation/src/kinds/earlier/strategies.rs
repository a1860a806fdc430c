//! The update strategies of deployments and daemon sets.

use serde_json::{Value, json};

use kube_model::{
    object::{at, number, text},
    status::Cause,
};

pub(super) const NEGATIVE: &str = "must be greater than or equal to 0";
const NO_PERCENTAGE: &str = "a valid percent string must be a numeric string followed by an ending '%' (e.g. '1%',  or '93%', regex used for validation is '[0-9]+%')";

/// Checks that numbers, if they are set, are not negative. `path` is the path of their holder.
pub(super) fn not_negative(holder: &Value, path: &str, parts: &[&str], causes: &mut Vec<Cause>) {
    for part in parts {
        if let Some(value) = number(holder, part).filter(|value| *value < 0) {
            causes.push(Cause::invalid(format!("{path}.{part}"), &value.into(), NEGATIVE));
        }
    }
}

/// Parses a number or a percentage.
fn amount(value: Option<&Value>) -> Result<i64, &'static str> {
    match value {
        None | Some(Value::Null) => Ok(0),
        Some(Value::String(text)) => {
            let digits =
                text.strip_suffix('%').filter(|digits| digits.bytes().all(|byte| byte.is_ascii_digit()));
            digits.and_then(|digits| digits.parse().ok()).ok_or(NO_PERCENTAGE)
        }
        Some(value) => value.as_i64().filter(|value| *value >= 0).ok_or(NEGATIVE),
    }
}

/// Validates a number or a percentage of the pods, and returns it. If `is_share` is true, it cannot exceed 100%.
pub(super) fn check_amount(
    holder: &Value,
    part: &str,
    path: &str,
    is_share: bool,
    causes: &mut Vec<Cause>,
) -> Option<i64> {
    let value = &holder[part];
    let why = match amount(at(holder, part)) {
        Err(why) => why,
        Ok(amount) if is_share && value.is_string() && amount > 100 => "must not be greater than 100%",
        Ok(amount) => return Some(amount),
    };
    causes.push(Cause::invalid(format!("{path}.{part}"), value, why));
    None
}

pub(super) fn check_deployment(deployment: &Value, causes: &mut Vec<Cause>) {
    const PATH: &str = "spec.strategy.rollingUpdate";
    let update = at(deployment, PATH).filter(|update| !update.is_null());
    match (text(deployment, "spec.strategy.type"), update) {
        ("Recreate", None) => {}
        ("Recreate", Some(_)) => {
            causes.push(Cause::forbidden(PATH, "may not be specified when strategy `type` is 'Recreate'"));
        }
        ("RollingUpdate", update) => {
            let update = update.cloned().unwrap_or_default();
            let missing = check_amount(&update, "maxUnavailable", PATH, true, causes);
            if (missing, check_amount(&update, "maxSurge", PATH, false, causes)) == (Some(0), Some(0)) {
                let why = "may not be 0 when `maxSurge` is 0";
                causes.push(Cause::invalid(format!("{PATH}.maxUnavailable"), &update["maxUnavailable"], why));
            }
        }
        _ => unknown(deployment, "spec.strategy", &["Recreate", "RollingUpdate"], causes),
    }
    let spec = &deployment["spec"];
    not_negative(spec, "spec", &["minReadySeconds", "revisionHistoryLimit"], causes);
    let patience = number(spec, "progressDeadlineSeconds");
    let least = number(spec, "minReadySeconds").unwrap_or_default();
    if let Some(patience) = patience.filter(|patience| *patience <= least) {
        not_negative(spec, "spec", &["progressDeadlineSeconds"], causes);
        let why = "must be greater than minReadySeconds";
        causes.push(Cause::invalid("spec.progressDeadlineSeconds", &patience.into(), why));
    }
}

pub(super) fn check_daemon_set(set: &Value, causes: &mut Vec<Cause>) {
    const PATH: &str = "spec.updateStrategy.rollingUpdate";
    not_negative(&set["spec"], "spec", &["minReadySeconds"], causes);
    match text(set, "spec.updateStrategy.type") {
        "OnDelete" => {}
        "RollingUpdate" => {
            let update = at(set, PATH).cloned().unwrap_or_default();
            let [missing, more] =
                ["maxUnavailable", "maxSurge"].map(|part| check_amount(&update, part, PATH, true, causes));
            match (missing, more) {
                (Some(0), Some(0)) => {
                    let why = "cannot be 0 when maxSurge is 0";
                    causes.push(Cause::required(format!("{PATH}.maxUnavailable"), why));
                }
                (Some(1..), Some(1..)) => {
                    let why = "may not be set when maxUnavailable is non-zero";
                    causes.push(Cause::invalid(format!("{PATH}.maxSurge"), &update["maxSurge"], why));
                }
                _ => {}
            }
        }
        _ => unknown(set, "spec.updateStrategy", &["RollingUpdate", "OnDelete"], causes),
    }
    not_negative(&set["spec"], "spec", &["revisionHistoryLimit"], causes);
}

fn unknown(object: &Value, path: &str, known: &[&str], causes: &mut Vec<Cause>) {
    let value = at(object, path).cloned().unwrap_or_else(|| json!({}));
    causes.push(Cause::unsupported(path, &value, known));
}

#[cfg(test)]
mod tests {
    use super::*;

    fn fields(spec: Value, check: fn(&Value, &mut Vec<Cause>)) -> Vec<String> {
        let mut causes = Vec::new();
        check(&json!({ "spec": spec }), &mut causes);
        causes.into_iter().map(|cause| cause.field.replace("spec.", "")).collect()
    }

    #[test]
    fn strategies_of_deployments() {
        let deployment = |strategy: Value| fields(json!({ "strategy": strategy }), check_deployment);
        let rolling = |missing: Value, more: Value| {
            deployment(
                json!({"type": "RollingUpdate", "rollingUpdate": {"maxUnavailable": missing, "maxSurge": more}}),
            )
        };
        assert!(deployment(json!({"type": "Recreate"})).is_empty());
        assert!(rolling(json!("25%"), json!(1)).is_empty());
        assert_eq!(rolling(json!(0), json!("0%")), ["strategy.rollingUpdate.maxUnavailable"]);
        assert_eq!(rolling(json!("101%"), json!("x")).len(), 2);
        assert_eq!(deployment(json!({"type": "Recreate", "rollingUpdate": {}})), ["strategy.rollingUpdate"]);
        assert_eq!(deployment(json!({"type": "Sometimes"})), ["strategy"]);
        let times =
            json!({"strategy": {"type": "Recreate"}, "minReadySeconds": 9, "progressDeadlineSeconds": 9});
        assert_eq!(fields(times, check_deployment), ["progressDeadlineSeconds"]);
    }

    #[test]
    fn strategies_of_daemon_sets() {
        let rolling = |missing: i64, more: i64| {
            let update = json!({"maxUnavailable": missing, "maxSurge": more});
            let strategy = json!({"type": "RollingUpdate", "rollingUpdate": update});
            fields(json!({ "updateStrategy": strategy }), check_daemon_set)
        };
        assert!(rolling(1, 0).is_empty());
        assert_eq!(rolling(0, 0), ["updateStrategy.rollingUpdate.maxUnavailable"]);
        assert_eq!(rolling(1, 1), ["updateStrategy.rollingUpdate.maxSurge"]);
    }
}
