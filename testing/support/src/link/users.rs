//! A server whose policy names principals, its gateway, and tabs such as `ann/1`.

use nacp_link::{Admittance, Config, Event, Request, Requested, Terms, Verdict};
use nacp_proto::{Headers, Payload, RequestKind};

use super::{World, app, quiet};

pub const SERVER: usize = 0;
pub const GATEWAY: usize = 1;

pub struct Users {
    pub world: World,
    /// The users that the policy refuses.
    pub revoked: Vec<&'static str>,
}

pub fn user_of(app: &str) -> &str {
    app.split('/').next().unwrap()
}

impl Users {
    pub fn new(server: Config, tabs: &[&str]) -> Self {
        let core = [
            server.admittance(Admittance::Ask),
            quiet("g").is_gateway(true),
        ];
        let mut world = World::with(core.into_iter().chain(tabs.iter().map(|tab| quiet(tab))));
        world.node(SERVER).users_mut().tag_users(|user| {
            let mut bytes = user.bytes();
            std::array::from_fn(|_| bytes.next().unwrap_or(0))
        });
        world.link(SERVER, GATEWAY);
        let revoked = Vec::new();
        Self { world, revoked }
    }

    pub fn site_of(&self, tab: &str) -> usize {
        let is_named = |site: &usize| self.world.app_of(*site).as_str() == tab;
        (0..self.world.sites.len()).find(is_named).unwrap()
    }

    /// Dials the server or its gateway, and returns the wire.
    pub fn connect(&mut self, tab: usize, is_relayed: bool) -> usize {
        let to = if is_relayed { GATEWAY } else { SERVER };
        let (wire, _) = self.world.dial(tab, to);
        self.run();
        wire
    }

    /// Runs the world, and answers the server's questions to its policy.
    pub fn run(&mut self) {
        loop {
            self.world.run();
            let events = &mut self.world.sites[SERVER].events;
            let asked = events.extract_if(.., |(_, it)| matches!(it, Event::Authorize(_)));
            let Some((_, Event::Authorize(asked))) = { asked }.next() else {
                return;
            };
            let (user, mut terms) = (user_of(asked.app.as_str()), Terms::default());
            terms.principal = Some(user.to_owned().into());
            let verdict = match self.revoked.contains(&user) {
                true => Verdict::Refuse,
                false => Verdict::Admit,
            };
            let now = self.world.now();
            (self.world.node(SERVER)).handle_admitted(now, asked.id, verdict, terms);
        }
    }

    /// Returns a call to the server with an argument of about this size.
    pub fn request(target: &'static str, bytes: usize) -> Request {
        Request {
            to: app("s"),
            kind: RequestKind::Ability,
            target: target.into(),
            payload: Payload::byte_string(vec![0; bytes]),
            limit: None,
            key: None,
            headers: Headers::default(),
        }
    }

    /// Discards the server's events, which would keep their arguments charged, and returns the last request among them.
    pub fn take_request(&mut self) -> Option<Requested> {
        let mut events = self.world.sites[SERVER].events.drain(..).rev();
        events.find_map(|(_, event)| match event {
            Event::Request(request) => Some(request),
            _ => None,
        })
    }

    pub fn links_of(&self, user: &str) -> usize {
        let links = self.world.sites[SERVER].node.links();
        links.filter(|it| user_of(it.app.as_str()) == user).count()
    }
}
