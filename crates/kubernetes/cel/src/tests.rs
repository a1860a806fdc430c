use kube_json::{Value, json};

use super::{ANY, Form, Program, Trouble, Val, meter::Effort, shown::shown};

/// Evaluates an expression with the variable `self`. Returns the result as text.
fn run_with(text: &str, object: &Value) -> Result<String, String> {
    let program = Program::parse(text)?;
    let mut budget = 10_000_000;
    let value = program.run(&[("self", Val::of(object, &ANY))], &mut budget);
    assert!(budget < 10_000_000, "{text} was free");
    value.and_then(|value| shown(&value, &Effort::default())).map_err(|trouble| trouble.to_string())
}

fn run(text: &str) -> Result<String, String> {
    run_with(text, &json!({"a": 1, "l": [3, 1, 2], "m": {"x": "1", "y": "2"}, "t": "text", "n": null}))
}

#[test]
fn expressions_have_values() {
    for (text, expected) in [
        ("1 + 2 * 3 - 4 / 2 % 3", "5"),
        ("1.5 * 2.0 == 3", "true"),
        ("'a' + \"b\" + r'\\c'", "ab\\c"),
        ("self.a == 1 && !(self.t == 'x') || false", "true"),
        ("self.missing == 1 || true", "true"),
        ("false && self.missing == 1", "false"),
        ("self.l[1] + size(self.l)", "4"),
        ("1 in self.l && 'x' in self.m", "true"),
        ("has(self.m.x) && !has(self.m.z)", "true"),
        ("self.?q.r.orValue('none')", "none"),
        ("self.m[?'x'].hasValue()", "true"),
        ("[1, ?optional.none(), 2].size()", "2"),
        ("{'a': 1, ?'b': optional.of(2)}", "{\"a\":1, \"b\":2}"),
        ("self.a > 0 ? 'yes' : 'no'", "yes"),
        ("self.l.all(x, x > 0) && self.l.exists(x, x == 3) && self.l.exists_one(x, x < 2)", "true"),
        ("self.l.filter(x, x > 1).map(x, x * 2)", "[6, 4]"),
        ("self.l.map(x, x > 1, x * 2)", "[6, 4]"),
        ("self.m.all(k, self.m[k] != '')", "true"),
        ("self.l.all(i, v, v > i - 9)", "true"),
        ("self.m.transformMapEntry(k, v, {v: k})['2']", "y"),
        ("cel.bind(a, self.a + 1, a * a)", "4"),
        ("[optional.of(1), optional.none()].unwrapOpt()", "[1]"),
        ("type(duration('1s')) == google.protobuf.Duration", "true"),
        ("self.m.transformMap(k, v, int(v) + 1)", "{\"x\":2, \"y\":3}"),
        ("optional.of(2).optMap(x, x * 2).value()", "4"),
        ("type(1) == int && type('a') == string", "true"),
        ("string(12) + string(true) + string(1.5)", "12true1.5"),
        ("string(1000000.0) + ' ' + string(0.00001) + ' ' + string(123456.0)", "1e+06 1e-05 123456"),
        ("'%.1e'.format([15.0])", "1.5e+01"),
        ("int('42') + int(3.9) + int(uint(2))", "47"),
        ("'héllo'.size() + 'héllo'.indexOf('l')", "7"),
        ("'a,b,c'.split(',').join('-')", "a-b-c"),
        ("'a,b,c'.split(',', 2)", "[\"a\", \"b,c\"]"),
        ("'abc'.split('')", "[\"a\", \"b\", \"c\"]"),
        ("' Abc '.trim().lowerAscii().substring(1, 3).replace('b', 'x')", "xc"),
        ("'abcabc'.lastIndexOf('b')", "4"),
        ("'abé'.lastIndexOf('ab', 1)", "0"),
        ("'%s is %d or %.2f %%'.format(['a', 5, 1.0])", "a is 5 or 1.00 %"),
        ("'abc123'.matches('^[a-z]+[0-9]+$')", "true"),
        ("'abc 123'.find('[0-9]+')", "123"),
        ("'1 22 3'.findAll('[0-9]+', 2)", "[\"1\", \"22\"]"),
        ("self.l.isSorted()", "false"),
        ("self.l.sort() + self.l.reverse().slice(0, 1)", "[1, 2, 3, 2]"),
        ("self.l.sortBy(x, -x).first().value() + lists.range(3).last().value()", "5"),
        ("[[1], [1, 2]].flatten().distinct()", "[1, 2]"),
        ("self.l.includes(3) && 'a'.includes('a')", "true"),
        ("strings.quote('a\"b')", "\"a\\\"b\""),
        ("self.l.sum() + self.l.min() + self.l.max() + self.l.indexOf(2)", "12"),
        ("sets.contains(self.l, [1, 2]) && sets.intersects(self.l, [9, 3])", "true"),
        ("duration('1h30m') == duration('90m')", "true"),
        ("string(duration('1.5s'))", "1.5s"),
        ("timestamp('2026-12-21T10:30:00Z') + duration('1h') > timestamp('2026-12-21T11:00:00Z')", "true"),
        ("timestamp('2026-12-21T23:30:00Z').getHours('+02:00')", "1"),
        ("timestamp('2026-12-21T23:30:00Z').getDayOfWeek()", "1"),
        ("timestamp('2026-12-21T23:30:00Z').getDayOfYear()", "354"),
        (r#"strings.quote('\a\b\f\n\r\t\v\\"') == r'"\a\b\f\n\r\t\v\\\""'"#, "true"),
        (r"strings.quote('\u00a0\x01\u0301').size()", "5"),
        (r"'%s'.format([['\a\x01']]).size()", "10"),
        ("quantity('1Gi').isGreaterThan(quantity('1G'))", "true"),
        ("quantity('500m').add(quantity('1500m')) == quantity('2')", "true"),
        ("quantity('2k').sub(1).asInteger()", "1999"),
        ("quantity('1000m').isInteger()", "false"),
        ("quantity('1e30').isGreaterThan(quantity('1e25'))", "true"),
        ("quantity('1e30').add(1).compareTo(quantity('1e30'))", "1"),
        ("[lists.range(20000)].all(l, l.all(x, l.size() > x && l.exists(y, true)))", "true"),
        ("isQuantity('1x') || sign(quantity('2').sub(1)) == 1", "true"),
        ("ip('10.0.0.1').family() == 4 && isIP('::1') && !isIP('1.2.3')", "true"),
        ("cidr('10.0.0.0/8').containsIP('10.2.3.4') && !cidr('10.0.0.0/8').containsIP('11.0.0.1')", "true"),
        ("isCIDR('10.0.0.0/08')", "false"),
        ("cidr('10.1.2.3/16').masked()", "10.1.0.0/16"),
        ("cidr('fd00::/8').containsCIDR('fd12::/16')", "true"),
        ("url('https://a.b:80/c?d=e').getHostname() + url('https://a.b:80/c?d=e').getPort()", "a.b80"),
        ("url('https://a.b/c?d=e').getQuery()['d'][0]", "e"),
        ("isURL('not a url')", "false"),
        ("url('/a b/é').getEscapedPath() + url('/a%2fb').getEscapedPath()", "/a%20b/%C3%A9/a%2fb"),
        ("timestamp('2020-01-01T12:00:00Z').getHours('Europe/Berlin')", "13"),
        ("timestamp('2090-07-01T12:00:00Z').getHours('Europe/Berlin')", "14"),
        ("'abc'.indexOf('a', 30) + int(duration('1us'))", "999"),
        ("format.dns1123Label().validate('a-b').hasValue()", "false"),
        ("format.named('uuid').value().validate('x').value().size()", "1"),
        ("semver('1.2.3').isLessThan(semver('1.10.0')) && isSemver('v1') == false", "true"),
        ("semver('1.0.0-rc.1').compareTo(semver('1.0.0'))", "-1"),
        ("[1, 2] + [3] == [1, 2, 3] && {'a': 1} == {'a': 1}", "true"),
        ("self.n == null", "true"),
        ("b'\\x61' == bytes('a')", "true"),
    ] {
        assert_eq!(run(text).as_deref(), Ok(expected), "{text}");
    }
}

#[test]
fn errors_are_worded_as_in_kubernetes() {
    for (text, expected) in [
        ("self.missing", "no such key: missing"),
        ("self.l[5]", "index out of bounds: 5"),
        ("self.a / 0", "division by zero"),
        ("self.a % 0", "modulus by zero"),
        ("9223372036854775807 + self.a", "integer overflow"),
        ("self.a + self.t", "no such overload"),
        ("self.l.all(x, x.y)", "no such overload"),
        ("int(self.t)", "type conversion error"),
        ("self.t.matches('(')", "error parsing regexp"),
        ("optional.none().value()", "optional.none() dereference"),
        ("'a'.substring(2)", "index out of range: 2"),
        ("double('NaN') < 1.0", "NaN values cannot be ordered"),
        ("uint(-0.5)", "unsigned integer overflow"),
        ("1.0 < dyn('a')", "no such overload"),
        ("['a', 'b'].sum()", "no such overload"),
        ("[dyn(1), dyn(2.5)].sort()", "no such overload"),
        ("timestamp(9223372036854775807).getHours('+02:00')", "timestamp overflow"),
    ] {
        let error = run(text).unwrap_err();
        assert!(error.contains(expected), "{text}: {error}");
    }
}

#[test]
fn expressions_are_checked_against_the_schema() {
    let schema = json!({"type": "object", "properties": {"n": {"type": "integer"}, "s": {"type": "string"},
        "l": {"type": "array", "items": {"type": "object", "properties": {"k": {"type": "string"}}}},
        "m": {"type": "object", "additionalProperties": {"type": "integer"}}}});
    let compile = |text: &str| Program::compile(text, &[("self", Form::Schema(&schema))], "bool").map(drop);
    for good in [
        "self.n > 1",
        "self.l.all(x, x.k.size() > 1)",
        "self.m['a'] == 1",
        "self.m.all(k, k == 'a')",
        "self.n < 1.0",
        "has(self.s)",
        "'%d %s'.format([self.n, self.s]) != ''",
        "dyn('a') in [dyn(1), dyn('a')]",
    ] {
        assert_eq!(compile(good), Ok(()), "{good}");
    }
    for (text, expected) in [
        ("self.other", "undefined field 'other'"),
        ("self.l.all(x, x.q == 1)", "undefined field 'q'"),
        ("other == 1", "undeclared reference to 'other'"),
        ("self.s.jump()", "undeclared reference to 'jump'"),
        ("self.s.size(1) == 1", "found no matching overload for 'size'"),
        ("self.n == self.s", "found no matching overload for '_==_' applied to '(int, string)'"),
        ("self.n + 'a' == ''", "found no matching overload for '_+_'"),
        ("self.n && true", "expected type 'bool' but found 'int'"),
        ("self.n.x == 1", "does not support field selection"),
        ("self.n", "must evaluate to bool"),
        ("self.n >", "Syntax error"),
        ("1 in [1, 'a']", "expected type 'int' but found 'string'"),
        ("'a' in {'a': self.n, 'b': self.s}", "expected type 'int' but found 'string'"),
        ("duration('soon') == duration('1s')", "invalid duration argument"),
    ] {
        let error = compile(text).unwrap_err();
        assert!(error.contains(expected), "{text}: {error}");
    }
    assert_eq!(
        compile("self.n > 1 &&\n  self.x").unwrap_err(),
        "compilation failed: ERROR: <input>:2:7: undefined field 'x'\n |   self.x\n | ......^"
    );
}

#[test]
fn types_that_double_are_cut_off() {
    let source = format!("[1]{}", ".map(x, {x: x})".repeat(40));
    assert!(super::type_of(&source, &[]).unwrap().to_string().len() < 2000);
}

#[test]
fn cost_is_bounded() {
    let long: Vec<i32> = (0..1000).collect();
    let object = json!({"l": long, "t": "a".repeat(100_000)});
    for text in [
        "self.l.all(a, self.l.all(b, self.l.all(c, a + b + c >= 0)))",
        "self.l.map(a, self.t + self.t).size() > 0",
        "self.l.map(a, self.t.matches('(a+)+b')).size() > 0",
        "self.l.exists(a, self.l.map(b, self.l) == self.l.map(b, self.l + [1]))",
        "self.l.map(a, self.l).distinct().size() > 5",
        &format!("[1]{}.flatten(50).size() > 0", ".map(x, [x, x])".repeat(40)),
        &format!("'%s'.format([[1]{}]) != ''", ".map(x, [x, x])".repeat(40)),
    ] {
        let program = Program::compile(text, &[("self", Form::Any)], "").unwrap();
        let mut budget = 20_000;
        let result = program.run(&[("self", Val::of(&object, &ANY))], &mut budget);
        assert_eq!(result.unwrap_err(), Trouble::Cost, "{text}");
        assert_eq!(budget, 0);
    }
}

/// The expected costs were computed by Kubernetes for the same schema.
#[test]
fn costs_are_estimated_as_upstream_does() {
    let mut schema: Value = serde_json::from_str(include_str!("testdata/costs.json")).unwrap();
    schema["properties"]["metadata"] = json!({"type": "object", "properties": {"name": {"type": "string"}}});
    let names = [("self", Form::Schema(&schema)), ("oldSelf", Form::Schema(&schema))];
    let rows = include_str!("testdata/costs.tsv").lines().skip(1);
    let wrong = rows.filter_map(|row| {
        let (cost, rule) = row.split_once('\t').unwrap();
        let own = Program::compile(rule, &names, "bool").unwrap().cost_max(&names, &schema).to_string();
        (own != cost).then(|| format!("{rule}: {own} instead of {cost}"))
    });
    assert_eq!(wrong.collect::<Vec<_>>(), Vec::<String>::new());
}

#[test]
fn a_result_costs_as_much_as_its_memory() {
    let doubled = |times: usize| {
        let source = format!("[lists.range(20000)]{}", ".map(l, l + l)".repeat(times));
        let program = Program::compile(&source, &[], "").unwrap();
        program.run(&[], &mut 200_000).map(drop)
    };
    assert_eq!((doubled(2), doubled(4)), (Ok(()), Err(Trouble::Cost)));
}
