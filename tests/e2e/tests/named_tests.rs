//! The tables of advisories, of authorizer checks and of the commands' goals name their tests. Each of these tests must exist.

use std::fs;

/// The table of the places where Kubernetes asks the authorizer.
const AUTHORIZER_CHECKS: &str = "authorizer-checks.tsv";

#[test]
fn each_row_names_tests_that_exist_or_a_reason() {
    let mut tables = 0;
    let mut problems = Vec::new();
    for entry in fs::read_dir(e2e::root().join("contract")).unwrap() {
        let path = entry.unwrap().path();
        let name = path.file_name().unwrap().to_str().unwrap();
        if [AUTHORIZER_CHECKS, "goals.tsv"].contains(&name)
            || name.starts_with("advisories-") && name.ends_with(".tsv")
        {
            tables += 1;
            let read = |file: &str| fs::read_to_string(e2e::root().join(file)).ok();
            let found = problems_of(&fs::read_to_string(&path).unwrap(), &read);
            problems.extend(found.into_iter().map(|problem| format!("{name}: {problem}")));
        }
    }
    assert!(tables > 0);
    assert!(problems.is_empty(), "{}", problems.join("\n"));
}

/// The column `test` has names of the form `path/from/root::function`, separated by spaces, commas or semicolons.
/// If it is empty or `-`, the column `reason` must say why.
fn problems_of(table: &str, read: &dyn Fn(&str) -> Option<String>) -> Vec<String> {
    let mut lines = table.lines();
    let columns: Vec<&str> = lines.next().unwrap().split('\t').collect();
    let mut problems = Vec::new();
    for line in lines {
        let cells: Vec<&str> = line.split('\t').collect();
        if cells.len() > columns.len() {
            problems.push(format!("{}: too many cells", cells[0]));
        }
        let cell = |column: &str| {
            let at = columns.iter().position(|name| *name == column);
            at.and_then(|at| cells.get(at).copied()).filter(|cell| *cell != "-").unwrap_or_default()
        };
        if cell("test").trim().is_empty() && cell("reason").trim().is_empty() {
            problems.push(format!("{}: neither a test nor a reason", cells[0]));
        }
        for test in cell("test").split([' ', ',', ';']).filter(|test| !test.is_empty()) {
            let exists = test.split_once("::").is_some_and(|(file, function)| {
                read(file).is_some_and(|source| has_test(file, &source, function))
            });
            if !exists {
                problems.push(format!("{}: there is no test {test}", cells[0]));
            }
        }
    }
    problems
}

/// Whether the source has a function of this name that runs as a test.
fn has_test(file: &str, source: &str, function: &str) -> bool {
    let lines: Vec<&str> = source.lines().map(str::trim).collect();
    if file.ends_with("_test.go") {
        let head = format!("func {function}(t *testing.T)");
        return function.starts_with("Test") && lines.iter().any(|line| line.starts_with(&head));
    }
    let head = format!("fn {function}()");
    let Some(at) = lines.iter().position(|line| line.trim_start_matches("async ").starts_with(&head)) else {
        return false;
    };
    let attributes: Vec<&str> =
        lines[..at].iter().rev().copied().take_while(|line| line.starts_with("#[")).collect();
    let is_marked = attributes.iter().any(|line| *line == "#[test]" || line.starts_with("#[tokio::test"));
    let is_ignored = attributes.iter().any(|line| line.starts_with("#[ignore"));
    // The form of `e2e::cases!`.
    let is_case = lines.iter().any(|line| line.starts_with(&format!("{function} => \"")));
    file.ends_with(".rs") && (is_marked || is_case) && !is_ignored
}

#[test]
fn missing_tests_are_found() {
    let read = |file: &str| match file {
        "a.rs" => {
            Some("#[test]\nfn runs() {}\nfn helper() {}\n#[test]\n#[ignore]\nfn skipped() {}\n".to_owned())
        }
        "a_test.go" => Some("func TestRuns(t *testing.T) {}\nfunc helper(t *testing.T) {}\n".to_owned()),
        _ => None,
    };
    let problems = |row: &str| problems_of(&format!("advisory\ttest\treason\nx\t{row}\n"), &read).len();
    for row in ["a.rs::runs\t", "a.rs::runs, a_test.go::TestRuns\t", "\tit does not apply"] {
        assert_eq!(problems(row), 0, "{row}");
    }
    for row in [
        "\t",
        "-\t-",
        "a.rs::run\t",
        "a.rs::helper\t",
        "a.rs::skipped\t",
        "b.rs::runs\t",
        "runs\t",
        "a_test.go::helper\t",
    ] {
        assert_eq!(problems(row), 1, "{row}");
    }
}
