/// The kind of a reliable message from a job to its caller, for [`Jobs::tell`](crate::internal::Jobs::tell).
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash)]
#[expect(clippy::exhaustive_enums, reason = "the wire knows these two")]
pub enum Tell {
    /// A partial result.
    Part,
    /// The job's status. The node does not interpret it.
    State,
}

impl Tell {
    /// Returns the name of the ability that carries it.
    pub(crate) const fn as_str(self) -> &'static str {
        match self {
            Self::Part => "NApp.part",
            Self::State => "NApp.state",
        }
    }

    /// Returns the kind that a request for this ability carries, if any.
    #[doc(hidden)]
    #[inline]
    pub fn of(target: Option<&str>) -> Option<Self> {
        let target = target?;
        [Self::Part, Self::State]
            .into_iter()
            .find(|tell| tell.as_str() == target)
    }
}
