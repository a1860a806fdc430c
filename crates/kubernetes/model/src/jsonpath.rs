//! The JSON paths in definitions of custom resources, such as
//! `.status.conditions[?(@.type=="Ready")].status`.

mod syntax;

use std::cmp::Ordering;

use kube_json::Value;

/// A path can select a value many times, as `..*..*..*` does. One that visits more values than this finds nothing.
const VISITS_MAX: usize = 1_000_000;

/// What a part of a path does with the values that the part before it has selected.
#[derive(Debug)]
enum Step {
    Field(String),
    /// `.*`
    Children,
    /// `..`: each value and its descendants, except for those without children.
    Descent,
    Index(i64),
    Slice {
        start: Option<i64>,
        end: Option<i64>,
        stride: Option<i64>,
    },
    /// `[a,b]`
    Union(Vec<Vec<Step>>),
    /// `[?(path)]`
    Having(Vec<Step>),
    /// `[?(left operator right)]`
    Where {
        left: Vec<Step>,
        operator: String,
        right: Vec<Step>,
    },
    Literal(Value),
    /// A word, which is valid syntax, and has no value.
    Word,
}

/// Checks an expression, which is written without its outer braces.
///
/// # Errors
/// The first syntax error, as Kubernetes words it.
pub fn check(expression: &str) -> Result<(), String> {
    syntax::parse(expression).map(drop)
}

/// The first value at a path. `None` if there is none, if the path is invalid, or if any step does not fit the values
/// that it meets.
pub fn find(object: &Value, path: &str) -> Option<Value> {
    let steps = syntax::parse(path).ok()?;
    let found = Search { visits: 0 }.follow(vec![object], &steps).ok()?;
    found.first().copied().cloned()
}

/// A step does not fit a value, such as an index that is out of bounds.
struct Misfit;

type Found<'a> = Result<Vec<&'a Value>, Misfit>;

struct Search {
    visits: usize,
}

impl Search {
    fn follow<'a>(&mut self, start: Vec<&'a Value>, steps: &'a [Step]) -> Found<'a> {
        steps.iter().try_fold(start, |values, step| self.apply(&values, step))
    }

    fn apply<'a>(&mut self, values: &[&'a Value], step: &'a Step) -> Found<'a> {
        let mut found = Vec::new();
        match step {
            Step::Word => return Err(Misfit),
            Step::Union(paths) => {
                for path in paths {
                    found.extend(self.follow(values.to_vec(), path)?);
                }
            }
            _ => {
                for value in values {
                    let selected = self.select(value, step)?;
                    self.visits += 1 + selected.len();
                    if self.visits > VISITS_MAX {
                        return Err(Misfit);
                    }
                    // In Kubernetes, an empty range of one list also skips the lists after it.
                    if selected.is_empty() && value.is_array() && matches!(step, Step::Slice { .. }) {
                        break;
                    }
                    found.extend(selected);
                }
            }
        }
        Ok(found)
    }

    fn select<'a>(&mut self, value: &'a Value, step: &'a Step) -> Found<'a> {
        match (step, value) {
            (Step::Literal(literal), _) => Ok(vec![literal]),
            (Step::Field(name), _) => Ok(value.get(name).into_iter().collect()),
            (Step::Children, _) => Ok(children(value)),
            (Step::Descent, _) => Ok(descent(value)),
            (Step::Index(_) | Step::Slice { .. }, Value::Null) => Ok(Vec::new()),
            (Step::Index(index), Value::Array(list)) => {
                list.get(position(*index, list)?).map(|item| vec![item]).ok_or(Misfit)
            }
            (Step::Slice { start, end, stride }, Value::Array(list)) => slice(list, *start, *end, *stride),
            (Step::Having(_) | Step::Where { .. }, Value::Array(list)) => {
                let mut kept = Vec::new();
                for item in list {
                    if self.passes(item, step)? {
                        kept.push(item);
                    }
                }
                Ok(kept)
            }
            _ => Err(Misfit),
        }
    }

    fn passes(&mut self, item: &Value, filter: &Step) -> Result<bool, Misfit> {
        match filter {
            // Kubernetes also keeps an item that the path does not fit.
            Step::Having(path) => Ok(!self.follow(vec![item], path).is_ok_and(|found| found.is_empty())),
            Step::Where { left, operator, right } => {
                let Some(left) = self.operand(item, left)? else { return Ok(false) };
                let Some(right) = self.operand(item, right)? else { return Ok(false) };
                compare(left, operator, right).ok_or(Misfit)
            }
            _ => Err(Misfit),
        }
    }

    fn operand<'a>(&mut self, item: &'a Value, path: &'a [Step]) -> Result<Option<&'a Value>, Misfit> {
        let found = self.follow(vec![item], path)?;
        if found.len() > 1 { Err(Misfit) } else { Ok(found.first().copied()) }
    }
}

fn children(value: &Value) -> Vec<&Value> {
    match value {
        Value::Array(list) => list.iter().collect(),
        Value::Object(map) => map.values().collect(),
        _ => Vec::new(),
    }
}

fn descent(root: &Value) -> Vec<&Value> {
    let mut found = Vec::new();
    let mut pending = vec![root];
    while let Some(value) = pending.pop() {
        let below = children(value);
        // For Kubernetes, the bytes of a string are its children.
        if !below.is_empty() || value.as_str().is_some_and(|text| !text.is_empty()) {
            found.push(value);
        }
        pending.extend(below.into_iter().rev());
    }
    found
}

/// A negative index counts from the end.
fn from_start(index: i64, list: &[Value]) -> i64 {
    if index < 0 { index + list.len() as i64 } else { index }
}

fn position(index: i64, list: &[Value]) -> Result<usize, Misfit> {
    usize::try_from(from_start(index, list)).map_err(|_| Misfit)
}

fn slice(list: &[Value], start: Option<i64>, end: Option<i64>, stride: Option<i64>) -> Found<'_> {
    let start = start.unwrap_or(0);
    let end = end.unwrap_or(list.len() as i64);
    if from_start(start, list) == from_start(end, list) {
        return Ok(Vec::new());
    }
    let range = list.get(position(start, list)?..position(end, list)?).ok_or(Misfit)?;
    let stride = usize::try_from(stride.unwrap_or(1)).ok().filter(|stride| *stride > 0).ok_or(Misfit)?;
    Ok(range.iter().step_by(stride).collect())
}

/// `None` if the values have different types, where an integer differs from a fraction.
fn compare(left: &Value, operator: &str, right: &Value) -> Option<bool> {
    let order = match (left, right) {
        (Value::Bool(left), Value::Bool(right)) if matches!(operator, "==" | "!=") => left.cmp(right),
        (Value::String(left), Value::String(right)) => left.cmp(right),
        (Value::Number(left), Value::Number(right)) => match (left.as_i64(), right.as_i64()) {
            (Some(left), Some(right)) => left.cmp(&right),
            (None, None) => left.as_f64()?.partial_cmp(&right.as_f64()?)?,
            _ => return None,
        },
        _ => return None,
    };
    let holds = match operator {
        "==" => Ordering::is_eq,
        "!=" => Ordering::is_ne,
        "<" => Ordering::is_lt,
        "<=" => Ordering::is_le,
        ">" => Ordering::is_gt,
        ">=" => Ordering::is_ge,
        _ => return None,
    };
    Some(holds(order))
}

#[cfg(test)]
mod tests {
    use kube_json::json;

    use super::*;

    #[test]
    fn paths() {
        let object = json!({"spec": {"a": 1, "list": [{"n": "x", "size": 1}, {"n": "y", "size": 5, "on": true}]},
            "metadata": {"labels": {"a.b/c": "l"}}});
        for (path, expected) in [
            (".spec.a", json!(1)),
            (".spec['a']", json!(1)),
            (".spec.list[1].n", json!("y")),
            (".spec.list[-1].n", json!("y")),
            (".spec.list[-1:].n", json!("y")),
            (".spec.list[0:2:2].n", json!("x")),
            (".spec.list[1,0].n", json!("y")),
            (".spec.list[*].n", json!("x")),
            (".spec..on", json!(true)),
            (".spec.list[?(@.on)].n", json!("y")),
            (".spec.list[?(@.size > 1)].n", json!("y")),
            (".spec.list[?(@.n!='x')].size", json!(5)),
            (r#".spec.list[?(@.n=="\x78")].size"#, json!(1)),
            (r".metadata.labels.a\.b/c", json!("l")),
            (".metadata.labels.*", json!("l")),
        ] {
            assert_eq!(find(&object, path), Some(expected), "{path}");
        }
        for path in [
            ".spec.none.deeper",
            ".spec.list[2]",
            ".spec.list[0,2]",
            ".spec[*]",
            ".spec.list[?(@.size=='1')]",
            ".spec.list[?(@.size<1.5)]",
            ".metadata.labels['a.b/c']",
            ".a[",
        ] {
            assert_eq!(find(&object, path), None, "{path}");
        }
    }

    #[test]
    fn a_path_that_multiplies_values_ends() {
        let nested = (0..60).fold(json!(1), |inner, _| json!([inner]));
        assert_eq!(find(&nested, &"[0,0]".repeat(60)), None);
        assert_eq!(find(&nested, &"[0]".repeat(60)), Some(json!(1)));
    }
}
