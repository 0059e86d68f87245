use nacp_cli::{Json, Template, payload};

/// No argument of a job turns a word of a command into an option, or adds a NUL to it. The input is that word, a line break and
/// the argument as JSON.
pub fn templates(data: &[u8]) {
    let Some((word, json)) = str::from_utf8(data).ok().and_then(|it| it.split_once('\n')) else {
        return;
    };
    let (Ok(template), Ok(argument)) = (Template::parse(word.as_ref()), payload(json)) else {
        return;
    };
    let argument = Json::new(&argument).to_string();
    let Ok(expanded) = template.expand(&argument) else {
        return assert!(template.literal().is_none());
    };
    let expanded = expanded.into_string().unwrap();
    assert_eq!(template.fill(&argument), Ok(expanded.clone()));
    assert_eq!(expanded.starts_with('-'), word.starts_with('-'));
    assert_eq!(expanded.matches('\0').count(), word.matches('\0').count());
    if !word.contains('{') {
        assert_eq!(expanded, word);
    }
}
