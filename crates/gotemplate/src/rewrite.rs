//! Rewrites a parsed template, so that it calls this crate to access fields, to print, and to
//! enforce the work limit. `{{ .A.B 1 | f }}` becomes
//! `{{ $member ($member . "A") "B" 1 | $spend | f | $spend | $print }}`.
//!
//! It also refuses unknown functions and variables, as Go's parser does.

use std::collections::BTreeSet;

use gotmpl::parse::{ActionNode, CommandNode, Expr, ListNode, Node, PipeNode, Pos, SmolStr};

use crate::Error;
use crate::functions::Dialect;

/// The maximum number of arguments of a template command. A field chain such as `.A.B` may be an
/// eighth as long.
const MAX_ITEMS: usize = 64;
/// The built-in functions that compare or print whole values. Their arguments first pass through
/// the hook `$argument`.
const READ_WHOLE: [&str; 9] = [
    "eq", "ge", "gt", "le", "lt", "ne", "print", "printf", "println",
];

type Result = std::result::Result<(), String>;

/// The functions that a template calls, and the fields of its data that it may read.
#[derive(Default)]
pub(crate) struct Uses {
    pub functions: BTreeSet<SmolStr>,
    pub fields: BTreeSet<String>,
    pub all_fields: bool,
}

pub(crate) fn template(
    tree: &mut ListNode,
    dialect: Dialect,
    uses: &mut Uses,
) -> std::result::Result<(), Error> {
    Rewriter {
        dialect,
        uses,
        variables: vec!["$".into()],
    }
    .list(tree)
    .map_err(Error::Failed)
}

impl Uses {
    fn add(&mut self, expression: &Expr) {
        match expression {
            Expr::Identifier(_, name) => self.functions.extend([name.clone()]),
            Expr::Dot(_) => self.all_fields = true,
            // The fields that a variable refers to were already recorded at its assignment.
            Expr::Variable(_, name, _) if name != "$" => {}
            Expr::Field(_, members) | Expr::Variable(_, _, members) => {
                self.all_fields |= members.is_empty();
                self.fields.extend(members.first().map(SmolStr::to_string));
            }
            _ => {}
        }
    }
}

struct Rewriter<'a> {
    dialect: Dialect,
    uses: &'a mut Uses,
    variables: Vec<SmolStr>,
}

impl Rewriter<'_> {
    fn list(&mut self, list: &mut ListNode) -> Result {
        for node in &mut list.nodes {
            let is_range = matches!(node, Node::Range(_));
            match node {
                Node::List(list) => self.list(list)?,
                Node::Action(ActionNode { pipe, pos }) => {
                    self.pipe(pipe)?;
                    if pipe.decl.is_empty() {
                        pipe.commands.push(call(*pos, "$print", []));
                    }
                }
                Node::If(branch) | Node::Range(branch) | Node::With(branch) => {
                    let outside = self.variables.len();
                    self.pipe(&mut branch.pipe)?;
                    if is_range && self.dialect.has("$range") {
                        branch.pipe.commands.push(call(branch.pos, "$range", []));
                    }
                    self.list(&mut branch.body)?;
                    branch
                        .else_body
                        .iter_mut()
                        .try_for_each(|body| self.list(body))?;
                    self.variables.truncate(outside);
                }
                Node::Template(called) => called
                    .pipe
                    .iter_mut()
                    .try_for_each(|pipe| self.pipe(pipe))?,
                Node::Text(_) | Node::Define(_) | Node::Break(_) | Node::Continue(_) => {}
            }
        }
        // Each loop or template body counts against the work limit, so that even empty loops and
        // recursions stop.
        let pipe = alone(call(list.pos, "$spend", []));
        list.nodes.insert(
            0,
            Node::Action(ActionNode {
                pos: list.pos,
                pipe,
            }),
        );
        Ok(())
    }

    fn pipe(&mut self, pipe: &mut PipeNode) -> Result {
        for mut command in std::mem::take(&mut pipe.commands) {
            if command.args.len() > MAX_ITEMS {
                return Err(format!(
                    "line {}: a command has more than {MAX_ITEMS} arguments: split it",
                    pipe.pos.line
                ));
            }
            let is_member = matches!(
                command.args.first(),
                Some(Expr::Field(..) | Expr::Variable(..) | Expr::Chain(..))
            );
            command
                .args
                .iter_mut()
                .try_for_each(|argument| self.expression(argument))?;
            match &mut command.args[..] {
                // The last member of a chain is a method, and takes the command's arguments.
                [Expr::Pipe(_, member), arguments @ ..] if is_member => {
                    command.args = member
                        .commands
                        .iter()
                        .flat_map(|c| &c.args)
                        .chain(&*arguments)
                        .cloned()
                        .collect();
                }
                [Expr::Identifier(_, name), format, ..] if name == "printf" => {
                    *format =
                        Expr::Pipe(pipe.pos, alone(call(pipe.pos, "$format", [format.clone()])));
                }
                _ => {}
            }
            if let [Expr::Identifier(_, name), arguments @ ..] = &mut command.args[..]
                && READ_WHOLE.contains(&name.as_str())
                && self.dialect.has("$argument")
            {
                for argument in arguments {
                    let inner = std::mem::replace(argument, Expr::Nil(pipe.pos));
                    *argument = Expr::Pipe(pipe.pos, alone(call(pipe.pos, "$argument", [inner])));
                }
                if !pipe.commands.is_empty() {
                    pipe.commands.push(call(pipe.pos, "$argument", []));
                }
            }
            pipe.commands
                .extend([command, call(pipe.pos, "$spend", [])]);
        }
        self.variables.extend(pipe.decl.iter().cloned());
        Ok(())
    }

    fn expression(&mut self, expression: &mut Expr) -> Result {
        self.uses.add(expression);
        let pos = expression.pos();
        let undefined = |kind, name| {
            Err(format!(
                "line {}: the {kind} {name} is not defined: check its spelling",
                pos.line
            ))
        };
        let (base, members) = match expression {
            Expr::Identifier(_, name) if !self.dialect.has(name) => {
                return undefined("function", name.clone());
            }
            Expr::Variable(_, name, _) if !self.variables.contains(name) => {
                return undefined("variable", name.clone());
            }
            Expr::Pipe(_, pipe) => return self.pipe(pipe),
            Expr::Field(_, members) => (Expr::Dot(pos), members),
            Expr::Variable(_, name, members) => {
                (Expr::Variable(pos, name.clone(), Vec::new()), members)
            }
            Expr::Chain(_, base, members) => {
                self.expression(base)?;
                ((**base).clone(), members)
            }
            _ => return Ok(()),
        };
        if members.len() > MAX_ITEMS / 8 {
            return Err(format!(
                "line {}: a chain has more than {} members: use a variable",
                pos.line,
                MAX_ITEMS / 8
            ));
        }
        *expression = members.iter().fold(base, |base, name| {
            Expr::Pipe(
                pos,
                alone(call(
                    pos,
                    "$member",
                    [base, Expr::String(pos, name.as_str().into())],
                )),
            )
        });
        Ok(())
    }
}

fn call<const N: usize>(pos: Pos, function: &str, arguments: [Expr; N]) -> CommandNode {
    CommandNode {
        pos,
        args: [Expr::Identifier(pos, function.into())]
            .into_iter()
            .chain(arguments)
            .collect(),
    }
}

fn alone(command: CommandNode) -> PipeNode {
    PipeNode {
        pos: command.pos,
        decl: Vec::new(),
        commands: vec![command],
        is_assign: false,
    }
}
