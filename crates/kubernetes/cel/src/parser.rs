//! Parses expressions.

use super::{
    lexer::{Fault, Token, tokens},
    names::KEYWORDS,
    syntax::{Access, Each, Expr, Literal, Node, Operator},
};

/// Longest expression, in characters.
const LENGTH_MAX: usize = 100_000;
/// Maximum nesting depth of an expression.
const DEPTH_MAX: usize = 250;

pub(super) fn parse(text: &str) -> Result<Node, Fault> {
    if text.chars().count() > LENGTH_MAX {
        return Err(Fault::new(0, format!("expression code point size exceeds limit: {LENGTH_MAX}")));
    }
    let mut parser = Parser { tokens: tokens(text)?, next: 0, depth: 0 };
    let node = parser.expression()?;
    match parser.peek() {
        Token::End => Ok(node),
        _ => Err(parser.unexpected()),
    }
}

struct Parser {
    tokens: Vec<(usize, Token)>,
    next: usize,
    depth: usize,
}

type Parsed = Result<Node, Fault>;

impl Parser {
    fn peek(&self) -> &Token {
        &self.tokens[self.next].1
    }

    fn at(&self) -> usize {
        self.tokens[self.next].0
    }

    fn take(&mut self) -> Token {
        let token = self.peek().clone();
        self.next = (self.next + 1).min(self.tokens.len() - 1);
        token
    }

    fn eat(&mut self, sign: &'static str) -> bool {
        let is_it = *self.peek() == Token::Sign(sign);
        if is_it {
            self.take();
        }
        is_it
    }

    fn expect(&mut self, sign: &'static str) -> Result<(), Fault> {
        if self.eat(sign) { Ok(()) } else { Err(self.unexpected()) }
    }

    fn unexpected(&self) -> Fault {
        let shown = match self.peek() {
            Token::End => "<EOF>".to_owned(),
            Token::Sign(sign) => (*sign).to_owned(),
            Token::Name(name) | Token::Quoted(name) => name.clone(),
            Token::Int(number) | Token::Uint(number) => number.to_string(),
            Token::Double(number) => number.to_string(),
            Token::Text(text) => format!("{text:?}"),
            Token::Bytes(_) => "bytes".to_owned(),
        };
        Fault::new(self.at(), format!("Syntax error: mismatched input '{shown}'"))
    }

    fn node(&self, at: usize, expr: Expr) -> Parsed {
        let mut node = Node { at, expr, depth: 0 };
        node.depth = match &node.expr {
            // The depths are added: the elements may already be nested, and the macro's expression can nest them
            // further. Values that are nested too deeply overflow the stack when they are compared or dropped.
            Expr::Each { of, args, .. } => {
                1 + of.depth + args.iter().map(|arg| arg.depth).max().unwrap_or_default()
            }
            _ => node.children().iter().map(|child| child.depth + 1).max().unwrap_or_default(),
        };
        if node.depth > DEPTH_MAX { Err(self.too_deep(at)) } else { Ok(node) }
    }

    fn too_deep(&self, at: usize) -> Fault {
        Fault::new(at, format!("expression recursion limit exceeded: {DEPTH_MAX}"))
    }

    fn expression(&mut self) -> Parsed {
        self.depth += 1;
        if self.depth > DEPTH_MAX {
            return Err(self.too_deep(self.at()));
        }
        let condition = self.or()?;
        let at = self.at();
        let node = if self.eat("?") {
            let yes = self.or()?;
            self.expect(":")?;
            let no = self.expression()?;
            self.node(at, Expr::If(Box::new([condition, yes, no])))?
        } else {
            condition
        };
        self.depth -= 1;
        Ok(node)
    }

    fn or(&mut self) -> Parsed {
        let at = self.at();
        let first = self.and()?;
        let mut all = vec![first];
        while self.eat("||") {
            all.push(self.and()?);
        }
        self.chain(at, all, Expr::Or)
    }

    fn and(&mut self) -> Parsed {
        let at = self.at();
        let first = self.binary(0)?;
        let mut all = vec![first];
        while self.eat("&&") {
            all.push(self.binary(0)?);
        }
        self.chain(at, all, Expr::And)
    }

    fn chain(&self, at: usize, mut all: Vec<Node>, make: fn(Vec<Node>) -> Expr) -> Parsed {
        match all.pop() {
            Some(one) if all.is_empty() => Ok(one),
            last => {
                all.extend(last);
                self.node(at, make(all))
            }
        }
    }

    /// Parses binary operators with at least this precedence. Comparisons bind the loosest, then sums, then products.
    fn binary(&mut self, min: u8) -> Parsed {
        let mut left = self.unary()?;
        while let Some((operator, strength)) = operator(self.peek()).filter(|(_, strength)| *strength >= min)
        {
            let at = self.at();
            self.take();
            let right = self.binary(strength + 1)?;
            left = self.node(at, Expr::Binary(operator, Box::new(left), Box::new(right)))?;
        }
        Ok(left)
    }

    fn unary(&mut self) -> Parsed {
        let at = self.at();
        if self.eat("!") {
            self.depth += 1;
            let of = if self.depth > DEPTH_MAX { Err(self.too_deep(at)) } else { self.unary() }?;
            self.depth -= 1;
            return self.node(at, Expr::Not(Box::new(of)));
        }
        if !self.eat("-") {
            return self.member();
        }
        // The smallest integer has no positive counterpart, so the sign is parsed as part of the number.
        let number = match self.peek() {
            Token::Int(number) => Some(Literal::Int(
                0i64.checked_sub_unsigned(*number).ok_or_else(|| Fault::new(at, "invalid int literal"))?,
            )),
            Token::Double(number) => Some(Literal::Double(-number)),
            _ => None,
        };
        if let Some(number) = number {
            self.take();
            let node = self.node(at, Expr::Literal(number))?;
            return self.members(node);
        }
        self.depth += 1;
        let of = if self.depth > DEPTH_MAX { Err(self.too_deep(at)) } else { self.unary() }?;
        self.depth -= 1;
        self.node(at, Expr::Negative(Box::new(of)))
    }

    fn member(&mut self) -> Parsed {
        let primary = self.primary()?;
        self.members(primary)
    }

    /// Parses the fields, indexes and method calls after an operand.
    fn members(&mut self, mut node: Node) -> Parsed {
        loop {
            let at = self.at();
            if self.eat(".?") {
                let field = self.field()?;
                node = self.node(at, Expr::Select { of: Box::new(node), field, way: Access::May })?;
            } else if self.eat(".") {
                let field = self.field()?;
                node = if self.eat("(") {
                    let args = self.list(")", Parser::expression)?;
                    self.method(at, node, field, args)?
                } else {
                    self.node(at, Expr::Select { of: Box::new(node), field, way: Access::Must })?
                };
            } else if matches!(self.peek(), Token::Sign("[" | "[?")) {
                let optional = self.take() == Token::Sign("[?");
                let index = self.expression()?;
                self.expect("]")?;
                let of = Box::new(node);
                let index = Box::new(index);
                node = self.node(at, Expr::Index { of, at: index, optional })?;
            } else if *self.peek() == Token::Sign("{")
                && let Some(name) = node.dotted()
            {
                self.take();
                node = self.message(at, name)?;
            } else {
                return Ok(node);
            }
        }
    }

    fn field(&mut self) -> Result<String, Fault> {
        match self.peek() {
            Token::Name(name) | Token::Quoted(name) => {
                let name = name.clone();
                self.take();
                Ok(name)
            }
            _ => Err(self.unexpected()),
        }
    }

    fn primary(&mut self) -> Parsed {
        let at = self.at();
        // A leading dot selects the root namespace, which is the only one in Kubernetes.
        self.eat(".");
        let literal = match self.peek().clone() {
            Token::Name(name) => return self.name(at, name),
            Token::Sign("(") => {
                self.take();
                let node = self.expression()?;
                self.expect(")")?;
                return Ok(node);
            }
            Token::Sign(sign @ ("[" | "[?")) => {
                self.take();
                return self.elements(at, sign == "[?");
            }
            Token::Sign("{") => {
                self.take();
                return self.entries(at);
            }
            Token::Int(number) => {
                Literal::Int(i64::try_from(number).map_err(|_| Fault::new(at, "invalid int literal"))?)
            }
            Token::Uint(number) => Literal::Uint(number),
            Token::Double(number) => Literal::Double(number),
            Token::Text(text) => Literal::Text(text),
            Token::Bytes(bytes) => Literal::Bytes(bytes),
            Token::Sign(_) | Token::Quoted(_) | Token::End => return Err(self.unexpected()),
        };
        self.take();
        self.node(at, Expr::Literal(literal))
    }

    fn name(&mut self, at: usize, name: String) -> Parsed {
        let literal = match name.as_str() {
            "true" => Some(Literal::Bool(true)),
            "false" => Some(Literal::Bool(false)),
            "null" => Some(Literal::Null),
            word if KEYWORDS.contains(&word) => return Err(self.unexpected()),
            _ => None,
        };
        self.take();
        if let Some(literal) = literal {
            return self.node(at, Expr::Literal(literal));
        }
        if !self.eat("(") {
            return self.node(at, Expr::Name(name));
        }
        let mut args = self.list(")", Parser::expression)?;
        if name == "has" {
            let field = if args.len() == 1 { args.pop() } else { None };
            return match field.map(|node| node.expr) {
                Some(Expr::Select { of, field, way: Access::Must }) => {
                    self.node(at, Expr::Select { of, field, way: Access::Test })
                }
                _ => Err(Fault::new(at, "invalid argument to has() macro")),
            };
        }
        self.node(at, Expr::Call { name, target: None, args })
    }

    /// Parses parts that are separated by commas, up to and including `end`. There can be a comma after the last part.
    fn list<T>(
        &mut self,
        end: &'static str,
        mut part: impl FnMut(&mut Parser) -> Result<T, Fault>,
    ) -> Result<Vec<T>, Fault> {
        let mut parts = Vec::new();
        while !self.eat(end) {
            parts.push(part(self)?);
            if !self.eat(",") {
                self.expect(end)?;
                break;
            }
        }
        Ok(parts)
    }

    fn elements(&mut self, at: usize, mut optional: bool) -> Parsed {
        let items = self.list("]", |parser| {
            optional |= parser.eat("?");
            Ok((std::mem::take(&mut optional), parser.expression()?))
        })?;
        self.node(at, Expr::List(items))
    }

    fn entries(&mut self, at: usize) -> Parsed {
        let entries = self.list("}", |parser| {
            let optional = parser.eat("?");
            let key = parser.expression()?;
            parser.expect(":")?;
            Ok((optional, key, parser.expression()?))
        })?;
        self.node(at, Expr::Map(entries))
    }

    /// Parses the fields of a message, such as `Object.spec{replicas: 3}`.
    fn message(&mut self, at: usize, name: String) -> Parsed {
        let fields = self.list("}", |parser| {
            let optional = parser.eat("?");
            let field = parser.field()?;
            parser.expect(":")?;
            Ok((optional, field, parser.expression()?))
        })?;
        self.node(at, Expr::Message { name, fields })
    }

    /// Creates a method call, or a macro such as `all`.
    fn method(&self, at: usize, mut of: Node, name: String, mut args: Vec<Node>) -> Parsed {
        let (kind, names) = match (name.as_str(), args.len()) {
            ("all", 2) => (Each::All, 1),
            ("exists", 2) => (Each::Exists, 1),
            ("exists_one" | "existsOne", 2) => (Each::ExistsOne, 1),
            ("filter", 2) => (Each::Filter, 1),
            ("map", 2 | 3) => (Each::Map, 1),
            ("all", 3) => (Each::All, 2),
            ("exists", 3) => (Each::Exists, 2),
            ("exists_one" | "existsOne", 3) => (Each::ExistsOne, 2),
            ("transformList", 3 | 4) => (Each::Map, 2),
            ("transformMap", 3 | 4) => (Each::TransformMap, 2),
            ("transformMapEntry", 3 | 4) => (Each::TransformEntry, 2),
            ("bind", 3) if matches!(&of.expr, Expr::Name(space) if space == "cel") => {
                of = args.remove(1);
                (Each::Bind, 1)
            }
            ("sortBy", 2) => (Each::SortBy, 1),
            ("optMap", 2) => (Each::Optional { flat: false }, 1),
            ("optFlatMap", 2) => (Each::Optional { flat: true }, 1),
            _ => return self.node(at, Expr::Call { name, target: Some(Box::new(of)), args }),
        };
        let rest = args.split_off(names);
        let names = args.into_iter().map(|node| match node.expr {
            Expr::Name(name) => Ok(name),
            _ => Err(Fault::new(node.at, "argument must be a simple name")),
        });
        let names = names.collect::<Result<Vec<_>, _>>()?;
        self.node(at, Expr::Each { kind, of: Box::new(of), names, args: rest })
    }
}

fn operator(token: &Token) -> Option<(Operator, u8)> {
    let sign = match token {
        Token::Sign(sign) => *sign,
        Token::Name(name) if name == "in" => "in",
        _ => return None,
    };
    Some(match sign {
        "==" => (Operator::Equal, 0),
        "!=" => (Operator::Unequal, 0),
        "<" => (Operator::Less, 0),
        "<=" => (Operator::LessOrEqual, 0),
        ">" => (Operator::Greater, 0),
        ">=" => (Operator::GreaterOrEqual, 0),
        "in" => (Operator::In, 0),
        "+" => (Operator::Add, 1),
        "-" => (Operator::Subtract, 1),
        "*" => (Operator::Multiply, 2),
        "/" => (Operator::Divide, 2),
        "%" => (Operator::Remainder, 2),
        _ => return None,
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn operators_have_the_precedence_of_cel() {
        let Expr::Binary(Operator::Equal, left, _) = parse("1 + 2 * 3 == 7").unwrap().expr else { panic!() };
        let Expr::Binary(Operator::Add, _, right) = left.expr else { panic!() };
        assert!(matches!(right.expr, Expr::Binary(Operator::Multiply, ..)));
        assert!(matches!(parse("a || b && c").unwrap().expr, Expr::Or(all) if all.len() == 2));
        assert!(matches!(parse("-9223372036854775808").unwrap().expr, Expr::Literal(Literal::Int(i64::MIN))));
        assert!(matches!(parse("a.all(x, x > 1)").unwrap().expr, Expr::Each { kind: Each::All, .. }));
        assert!(
            matches!(parse("[?a, {'b': 1}.?c,]").unwrap().expr, Expr::List(items) if items.len() == 2 && items[0].0)
        );
    }

    #[test]
    fn names_of_elements_hide_others() {
        assert!(parse("a.all(x, x == oldSelf)").unwrap().uses("oldSelf"));
        assert!(!parse("a.all(oldSelf, oldSelf == 1)").unwrap().uses("oldSelf"));
        assert!(parse("oldSelf.all(oldSelf, true)").unwrap().uses("oldSelf"));
    }

    #[test]
    fn invalid_expressions_are_refused() {
        let thread = std::thread::Builder::new().stack_size(kube_model::object::STACK_BYTES);
        thread.spawn(refuse_invalid_expressions).unwrap().join().unwrap();
    }

    fn refuse_invalid_expressions() {
        for wrong in [
            "",
            "1 +",
            "a b",
            "(1",
            "has(a)",
            "has(a.b, 1)",
            "a.all(1, true)",
            "if",
            "a.1",
            "{1}",
            "9223372036854775808",
            "a in",
        ] {
            assert!(parse(wrong).is_err(), "{wrong}");
        }
        for deep in [
            "(".repeat(500),
            "!".repeat(5000) + "true",
            "-".repeat(5000) + "a",
            "1".to_owned() + &"+1".repeat(5000),
            "[".repeat(500),
            "[1]".to_owned() + &".map(x, [[[[[x]]]]])".repeat(50),
        ] {
            assert!(parse(&deep).unwrap_err().why.contains("recursion limit"), "{}", &deep[..9]);
        }
        assert!(parse(&vec!["true"; 5000].join("&&")).is_ok());
    }
}
