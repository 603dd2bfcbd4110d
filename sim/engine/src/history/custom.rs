//! Records and checks the history of a user's model.

use super::{
    History, Model, Operation,
    linearizable::{self, Subject},
    record::{Access, Checkable, Finding, Record},
    search::{Call, Problem},
    text::brief,
};

impl<M: Model> History<M> {
    /// Begins an operation of a [`Model`].
    pub fn invoke(&self, input: M::Input) -> Operation<M::Output> {
        self.begin(input, |output| output)
    }
}

impl<M: Model> Checkable for M {
    type Request = M::Input;
    type Response = M::Output;

    fn access(input: &M::Input, _: &M::Output) -> Access {
        access::<M>(input)
    }

    fn check(records: &[Record<Self>]) -> Result<(), Finding> {
        linearizable::check(records)
    }
}

impl<M: Model> Subject for M {
    type State = M;

    fn problem(records: &[Record<Self>], required: &[usize]) -> Problem<M> {
        let mut calls = Vec::new();
        for (index, record, response) in linearizable::relevant(records, required) {
            calls.push(Call {
                record: index,
                input: record.request.clone(),
                output: response.cloned(),
                access: access::<M>(&record.request),
                start: record.start.order,
                end: record.end(),
            });
        }
        Problem { initial: vec![M::default()], calls }
    }

    fn expected(mut state: M, input: &M::Input) -> Option<String> {
        Some(brief(&state.apply(input)))
    }
}

fn access<M: Model>(input: &M::Input) -> Access {
    if M::is_read(input) { Access::Read } else { Access::Update }
}
