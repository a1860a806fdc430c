//! The syntax tree of expressions.

/// A part of an expression, with its position in the text.
#[derive(Clone, Debug, PartialEq)]
pub(crate) struct Node {
    pub(super) at: usize,
    pub(super) expr: Expr,
    /// The nesting depth of this node. It is at least the number of lists and maps that the expression can
    /// nest around a value.
    pub(super) depth: usize,
}

#[derive(Clone, Debug, PartialEq)]
pub(super) enum Expr {
    Literal(Literal),
    Name(String),
    Select {
        of: Box<Node>,
        field: String,
        way: Access,
    },
    Index {
        of: Box<Node>,
        at: Box<Node>,
        optional: bool,
    },
    Call {
        name: String,
        target: Option<Box<Node>>,
        args: Vec<Node>,
    },
    /// The flag marks optional elements, which are written as `?x`.
    List(Vec<(bool, Node)>),
    Map(Vec<(bool, Node, Node)>),
    /// A message: a value of a named type, such as `Object.spec{replicas: 3}`.
    Message {
        name: String,
        fields: Vec<(bool, String, Node)>,
    },
    /// A macro that evaluates expressions for each element.
    Each {
        kind: Each,
        of: Box<Node>,
        names: Vec<String>,
        args: Vec<Node>,
    },
    Not(Box<Node>),
    Negative(Box<Node>),
    Binary(Operator, Box<Node>, Box<Node>),
    /// All operands of a chain such as `a && b && c`, which counts as a single nesting level.
    And(Vec<Node>),
    Or(Vec<Node>),
    If(Box<[Node; 3]>),
}

#[derive(Clone, Debug, PartialEq)]
pub(super) enum Literal {
    Null,
    Bool(bool),
    Int(i64),
    Uint(u64),
    Double(f64),
    Text(String),
    Bytes(Vec<u8>),
}

/// How a field is accessed.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Access {
    /// `a.b`
    Must,
    /// `a.?b`
    May,
    /// `has(a.b)`
    Test,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Operator {
    Add,
    Subtract,
    Multiply,
    Divide,
    Remainder,
    Equal,
    Unequal,
    Less,
    LessOrEqual,
    Greater,
    GreaterOrEqual,
    In,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Each {
    All,
    Exists,
    ExistsOne,
    Filter,
    Map,
    TransformMap,
    /// `transformMapEntry`: its expression returns a map for each element, and these maps are merged.
    TransformEntry,
    SortBy,
    /// `cel.bind`, which names one value.
    Bind,
    /// The macros `optMap` and `optFlatMap`, which work on optional values.
    Optional {
        flat: bool,
    },
}

impl Operator {
    /// The name of the operator in errors.
    pub(super) fn name(self) -> &'static str {
        match self {
            Operator::Add => "_+_",
            Operator::Subtract => "_-_",
            Operator::Multiply => "_*_",
            Operator::Divide => "_/_",
            Operator::Remainder => "_%_",
            Operator::Equal => "_==_",
            Operator::Unequal => "_!=_",
            Operator::Less => "_<_",
            Operator::LessOrEqual => "_<=_",
            Operator::Greater => "_>_",
            Operator::GreaterOrEqual => "_>=_",
            Operator::In => "@in",
        }
    }
}

impl Node {
    /// The direct parts of this node.
    pub(super) fn children(&self) -> Vec<&Node> {
        match &self.expr {
            Expr::Literal(_) | Expr::Name(_) => Vec::new(),
            Expr::Select { of, .. } | Expr::Not(of) | Expr::Negative(of) => vec![of],
            Expr::Index { of, at, .. } => vec![of, at],
            Expr::Call { target, args, .. } => target.iter().map(|node| &**node).chain(args).collect(),
            Expr::List(items) => items.iter().map(|(_, node)| node).collect(),
            Expr::Map(entries) => entries.iter().flat_map(|(_, key, value)| [key, value]).collect(),
            Expr::Message { fields, .. } => fields.iter().map(|(_, _, value)| value).collect(),
            Expr::Each { of, args, .. } => std::iter::once(&**of).chain(args).collect(),
            Expr::Binary(_, left, right) => vec![left, right],
            Expr::And(nodes) | Expr::Or(nodes) => nodes.iter().collect(),
            Expr::If(nodes) => nodes.iter().collect(),
        }
    }

    /// The qualified name, such as `Object.spec`, if the expression is one.
    pub(super) fn dotted(&self) -> Option<String> {
        match &self.expr {
            Expr::Name(name) => Some(name.clone()),
            Expr::Select { of, field, way: Access::Must } => Some(format!("{}.{field}", of.dotted()?)),
            _ => None,
        }
    }

    /// Whether the expression uses a variable that it does not define itself.
    pub(super) fn uses(&self, wanted: &str) -> bool {
        match &self.expr {
            Expr::Name(name) => name == wanted,
            // The variable of the macro hides the outer one, except in the list itself.
            Expr::Each { of, names, .. } if names.iter().any(|name| name == wanted) => of.uses(wanted),
            _ => self.children().into_iter().any(|node| node.uses(wanted)),
        }
    }

    pub(super) fn calls(&self, function: &str) -> bool {
        matches!(&self.expr, Expr::Call { name, .. } if name == function)
            || self.children().into_iter().any(|node| node.calls(function))
    }
}
