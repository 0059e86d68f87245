use nacp::Ability;

/// Takes a name, and returns a greeting.
pub const GREET: Ability<String, String> = Ability::new("greet");
