//! Which events may be forwarded to remote subscribers (specification, sections 8 and 10).

/// Whether anything that a pattern matches may ever be forwarded.
pub(crate) fn is_exposed(pattern: &str) -> bool {
    !is_internal(pattern) && (!is_of_request(pattern) || spells_out_id(pattern))
}

/// Whether a hit of a subscribed pattern may leave the node.
pub(crate) fn may_forward(pattern: &str, name: &str) -> bool {
    !is_internal(name) && (!is_of_request(name) || spells_out_id(pattern))
}

/// Returns whether a subscription with this pattern can receive the events of a request, such as `nacp:event:ID:response`.
#[must_use]
pub fn hears_requests(pattern: &str) -> bool {
    let mut segments = pattern.split(':');
    let start = (segments.next(), segments.next());
    matches!(start, (Some("nacp" | "*"), Some("event" | "ability" | "*")))
        && spells_out_id(pattern)
        && segments.count() == 2
}

/// Returns whether a pattern matches a report that a foreign app emits for a notify, so that each event could cause the next there.
///
/// A node refuses to subscribe to such a pattern at a foreign app, as `not-exposed`.
#[must_use]
pub fn feeds_back(pattern: &str) -> bool {
    const REPORTS: [&str; 3] = [
        "nacp:outbound:notify",
        "nacp:internal:backlog:warning",
        "nacp:internal:route:error",
    ];
    let segments = || pattern.split(':');
    REPORTS.into_iter().any(|name| {
        let mut pairs = segments().zip(name.split(':'));
        segments().count() == name.split(':').count()
            && pairs.all(|(wanted, segment)| wanted == "*" || wanted == segment)
    })
}

/// Events about this node's own traffic. For a pattern: one that matches nothing else.
fn is_internal(name: &str) -> bool {
    let mut segments = name.split(':');
    match (segments.next(), segments.next()) {
        (Some("nact" | "napp"), Some(_)) => true,
        (Some("nacp"), Some("inbound" | "outbound" | "internal")) => true,
        (_, _) => false,
    }
}

/// Events of one request.
pub(crate) fn is_of_request(name: &str) -> bool {
    let mut segments = name.split(':');
    matches!(
        (segments.next(), segments.next(), segments.next()),
        (Some("nacp"), Some("event" | "ability"), Some(_))
    )
}

fn spells_out_id(pattern: &str) -> bool {
    pattern.split(':').nth(2).is_some_and(|id| id != "*")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_pattern_that_matches_internal_events_only_is_not_exposed() {
        for pattern in [
            "nacp:inbound:*",
            "nacp:outbound:ack",
            "nacp:internal:*:*",
            "nact:peer:*",
            "napp:x",
            "nact:",
            "nacp:event:*:process",
            "nacp:ability:*:response",
        ] {
            assert!(!is_exposed(pattern), "{pattern}");
        }
    }

    #[test]
    fn a_pattern_that_may_match_a_users_own_names_is_exposed() {
        for pattern in [
            "nacp:*:notify",
            "*:outbound:*",
            "*:*:*",
            "nact",
            "x:y",
            "nacp:event:1:process",
            "*",
        ] {
            assert!(is_exposed(pattern), "{pattern}");
        }
    }

    #[test]
    fn internal_events_are_never_forwarded() {
        assert!(!may_forward("*:*:*", "nacp:inbound:ack"));
        assert!(!may_forward("*:*", "napp:x"));
        assert!(may_forward("*:*:*", "nacp:x:notify"));
    }

    #[test]
    fn events_of_a_request_go_only_to_a_pattern_that_spells_out_its_id() {
        assert!(!may_forward("*:*:*:*", "nacp:event:7:process"));
        assert!(!may_forward("nacp:event:*:process", "nacp:event:7:process"));
        assert!(may_forward("nacp:event:7:*", "nacp:event:7:process"));
        assert!(may_forward("*:*:7:process", "nacp:event:7:process"));
    }

    #[test]
    fn only_a_pattern_of_four_segments_with_an_id_hears_requests() {
        for pattern in ["nacp:event:7:*", "nacp:ability:7:response", "*:*:7:*"] {
            assert!(hears_requests(pattern), "{pattern}");
        }
        for pattern in [
            "*:*:*:*",
            "nacp:event:7",
            "*:*:7:*:*",
            "news:*:7:*",
            "*:news:7:*",
        ] {
            assert!(!hears_requests(pattern), "{pattern}");
        }
    }
}
