//! What the user has chosen, and what the monitor has answered: all that the screen shows. Keys and answers change it.

use std::{
    ops::ControlFlow,
    time::{Duration, SystemTime},
};

use heartprobe_fleet::TargetId;
use heartprobe_live::ranking::sort_by_rank;
use heartprobe_verdicts::verdict::State;
use heartprobe_web::api::paging::Novelty;
use heartprobe_web::api::summary::GroupSummary;
use ratatui::crossterm::event::{KeyCode, KeyEvent, KeyModifiers};

use super::{
    answer::{TopAnswer, TopOrder, TopQuery},
    pings,
    widgets::{is_well, novelty},
};

/// The lines of the list of groups. If there are more groups, the worst come first.
pub const GROUPS: usize = 6;

/// How many lines a page is.
const PAGE: isize = 10;

/// An answer that is older than this is marked: the monitor is asked each second.
const FRESH: Duration = Duration::from_secs(5);

/// How long a warning is shown. It is printed again when the screen closes.
const WARNING_TIME: Duration = Duration::from_secs(10);

/// A fleet of up to this many hosts is listed whole.
const SMALL_FLEET: usize = 50;

/// What the screen is for.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum TopMode {
    /// A monitor's fleet: trouble first, with incidents and events.
    Fleet,
    /// The hosts of `heartprobe run HOST...`: the living first. Nobody is paged for them, and a
    /// network's unused addresses are not failures.
    Pings,
    /// The same for `--file`, but the silent hosts first: each listed host is expected to reply.
    List,
}

/// The state of the view.
#[derive(Debug)]
pub struct TopView {
    pub mode: TopMode,
    /// The last warning of a monitor in this process, and when it came.
    warning: Option<(String, SystemTime)>,
    /// The address of the monitor.
    pub url: String,
    /// The options with which other commands ask it.
    pub options: String,
    /// What the user looks at.
    pub query: TopQuery,
    /// The last answer.
    pub answer: Option<TopAnswer>,
    /// Why the last question has no answer.
    pub error: Option<String>,
    /// The list in which keys move the cursor.
    pub list: TopList,
    /// The cursor in the list of groups.
    pub groups: Cursor<String>,
    /// The one in the list of targets.
    pub targets: Cursor<TargetId>,
    /// The one in the list of events, by the ids of the event and of an action's step.
    pub events: Cursor<(u64, Option<String>)>,
    /// Whether the screen stays as it is.
    pub is_held: bool,
    /// Whether keys write the text that targets are searched by.
    pub is_typing: bool,
    /// Whether the keys are explained.
    pub has_help: bool,
}

/// A list with a cursor.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum TopList {
    /// The groups.
    Groups,
    /// The targets.
    #[default]
    Targets,
    /// The events.
    Events,
}

/// A marked line. It stays on its item while the list around it changes, and in the first line on whatever is there.
#[derive(Debug)]
pub struct Cursor<T> {
    item: Option<T>,
    /// Its place in the list.
    pub line: usize,
}

impl<T> Default for Cursor<T> {
    fn default() -> Self {
        Self { item: None, line: 0 }
    }
}

impl<T: Clone + PartialEq> Cursor<T> {
    /// Finds its item in the list, which may be new, and moves by so many lines.
    fn step(&mut self, lines: isize, list: &[T]) {
        let is_item = |item: &T| self.item.as_ref() == Some(item);
        if self.line > 0
            && let Some(line) = list.iter().position(is_item)
        {
            self.line = line;
        }
        let last = list.len().saturating_sub(1);
        self.line = self.line.saturating_add_signed(lines).min(last);
        self.item = list.get(self.line).cloned();
    }
}

impl TopView {
    /// Begins without an answer of the monitor at this address, which other commands ask with these options.
    pub fn new(url: &str, options: &str) -> Self {
        Self {
            mode: TopMode::Fleet,
            warning: None,
            url: url.to_owned(),
            options: options.to_owned(),
            query: TopQuery::default(),
            answer: None,
            error: None,
            list: TopList::default(),
            groups: Cursor::default(),
            targets: Cursor::default(),
            events: Cursor::default(),
            is_held: false,
            is_typing: false,
            has_help: false,
        }
    }

    pub fn in_mode(mut self, mode: TopMode) -> Self {
        self.mode = mode;
        self.query.all = mode != TopMode::Fleet;
        if mode == TopMode::Pings {
            self.query.order = TopOrder::Answered;
        }
        self
    }

    pub fn set_warning(&mut self, text: Option<String>, now: SystemTime) {
        if text.as_ref() != self.warning.as_ref().map(|(known, _)| known) {
            self.warning = text.map(|text| (text, now));
        }
    }

    pub fn recent_warning(&self, now: SystemTime) -> Option<&str> {
        let (text, since) = self.warning.as_ref()?;
        (now < *since + WARNING_TIME).then_some(text)
    }

    /// Returns how old the answer is, if there should be a newer one, or if the screen is held.
    pub fn age(&self, now: SystemTime) -> Option<Duration> {
        let age = now.duration_since(self.answer.as_ref()?.at).ok()?;
        (self.is_held || self.error.is_some() || age > FRESH).then_some(age)
    }

    /// Takes an answer, or the reason why there is none.
    pub fn update(&mut self, answer: anyhow::Result<TopAnswer>) {
        let mut answer = match answer {
            Ok(answer) => answer,
            Err(error) => {
                self.error = Some(format!("{error:#}"));
                return;
            }
        };
        self.error = None;
        let last = self.answer.as_ref().map(|last| &last.query);
        if self.is_held && last == Some(&answer.query) {
            return;
        }
        if self.mode != TopMode::Fleet {
            pings::adapt(&mut answer);
        }
        super::slow::mark(&mut answer);
        sort_by_rank(&mut answer.summary.groups, |group| -in_trouble(group));
        if self.answer.is_none() && answer.delays.is_some() {
            let hosts = answer.states.groups.iter().map(|group| group.states.len());
            self.query.all |= (1..=SMALL_FLEET).contains(&hosts.sum::<usize>());
        }
        if answer.query.order == TopOrder::Worst {
            sort_by_rank(&mut answer.targets.targets, |target| match novelty(target) {
                Novelty::Unannounced => 0,
                Novelty::Usual if !answer.query.is_for_trouble() && is_well(target) => 3,
                Novelty::Usual => 1,
                Novelty::Old => 2,
            });
        }
        self.answer = Some(answer);
        self.move_by(|_| 0);
    }

    /// Does what a key says. Returns `Break` if the user quits.
    pub fn press(&mut self, key: KeyEvent) -> ControlFlow<()> {
        if key.modifiers.contains(KeyModifiers::CONTROL) {
            return match key.code {
                KeyCode::Char('c') => ControlFlow::Break(()),
                _ => ControlFlow::Continue(()),
            };
        }
        if self.is_typing {
            self.write(key.code);
            return ControlFlow::Continue(());
        }
        match key.code {
            KeyCode::Char('q') => return ControlFlow::Break(()),
            KeyCode::Char('?') => self.has_help ^= true,
            KeyCode::Char('/') => {
                self.query.opened = None;
                self.list = TopList::Targets;
                self.move_cursor(isize::MIN);
                self.is_typing = true;
            }
            KeyCode::Char('a') => self.query.all ^= true,
            KeyCode::Char('f') => self.is_held ^= true,
            KeyCode::Char('s') => self.query.order = self.next_order(),
            KeyCode::Tab | KeyCode::BackTab if self.mode != TopMode::Fleet => {}
            KeyCode::Tab => self.list = self.list.next(),
            KeyCode::BackTab => self.list = self.list.next().next(),
            KeyCode::Up | KeyCode::Char('k') => self.move_cursor(-1),
            KeyCode::Down | KeyCode::Char('j') => self.move_cursor(1),
            KeyCode::PageUp => self.move_cursor(-PAGE),
            KeyCode::PageDown => self.move_cursor(PAGE),
            KeyCode::Home | KeyCode::Char('g') => self.move_cursor(isize::MIN),
            KeyCode::End | KeyCode::Char('G') => self.move_cursor(isize::MAX),
            KeyCode::Enter | KeyCode::Right | KeyCode::Char('l') => self.open(),
            KeyCode::Esc | KeyCode::Left | KeyCode::Backspace | KeyCode::Char('h') => self.back(),
            _ => {}
        }
        ControlFlow::Continue(())
    }

    fn next_order(&self) -> TopOrder {
        use TopOrder::{Answered, Configured, Jitter, Loss, Newest, Rtt, Worst};
        match self.query.order {
            Worst if self.mode != TopMode::Fleet => Answered,
            Worst => Newest,
            Newest => Configured,
            Configured | Answered => Rtt,
            Rtt => Jitter,
            Jitter => Loss,
            Loss => Worst,
        }
    }

    fn write(&mut self, key: KeyCode) {
        match key {
            KeyCode::Char(c) => self.query.text.push(c),
            KeyCode::Backspace => drop(self.query.text.pop()),
            KeyCode::Esc => {
                self.query.text.clear();
                self.is_typing = false;
            }
            KeyCode::Enter | KeyCode::Down | KeyCode::Tab => self.is_typing = false,
            _ => {}
        }
    }

    fn move_cursor(&mut self, lines: isize) {
        if self.has_help || self.query.opened.is_some() {
            return;
        }
        let moved = self.list;
        self.move_by(|list| if list == moved { lines } else { 0 });
    }

    /// Moves each cursor by so many lines. All of them stay on their items.
    fn move_by(&mut self, lines: impl Fn(TopList) -> isize) {
        let Some(answer) = &self.answer else { return };
        let groups = answer.summary.groups.iter();
        let groups: Vec<_> = groups.map(|group| group.group.clone()).collect();
        let targets = answer.targets.targets.iter();
        let targets: Vec<_> = targets.map(|target| target.id.clone()).collect();
        let events: Vec<_> = answer
            .events
            .iter()
            .map(|listed| {
                let step = listed.action.as_ref().map(|step| step.id.clone());
                (listed.event.id, step)
            })
            .collect();
        self.groups.step(lines(TopList::Groups), &groups);
        self.targets.step(lines(TopList::Targets), &targets);
        // The events of an opened target are another list.
        if answer.opened.is_none() {
            self.events.step(lines(TopList::Events), &events);
        }
    }

    /// Opens what the cursor marks.
    fn open(&mut self) {
        let Some(answer) = &self.answer else { return };
        if self.has_help || self.query.opened.is_some() {
            return;
        }
        match self.list {
            TopList::Groups => {
                self.query.group.clone_from(&self.groups.item);
                self.list = TopList::Targets;
            }
            // These are still the hosts of another search.
            TopList::Targets if answer.query.text != self.query.text => {}
            TopList::Targets => self.query.opened.clone_from(&self.targets.item),
            TopList::Events => {
                let event = answer.events.get(self.events.line).map(|listed| &listed.event);
                self.query.opened = event.map(|event| TargetId {
                    group: (*event.group).into(),
                    target: (*event.target).into(),
                });
            }
        }
    }

    /// Closes what was opened last.
    fn back(&mut self) {
        if self.has_help {
            self.has_help = false;
        } else if self.query.opened.is_some() {
            self.query.opened = None;
        } else if !self.query.text.is_empty() {
            self.query.text.clear();
        } else {
            self.query.group = None;
        }
    }
}

/// Returns how many billionths of a group's targets are not up, apart from the excused ones.
fn in_trouble(group: &GroupSummary) -> i128 {
    let states = State::ALL.into_iter();
    let states = states.filter(|state| state.severity() >= State::Unknown.severity());
    let count: i128 = states.map(|state| i128::from(group.unexcused(state)[0])).sum();
    let all: i128 = group.targets.values().copied().map(i128::from).sum();
    count * 1_000_000_000 / all.max(1)
}

impl TopList {
    fn next(self) -> Self {
        match self {
            Self::Groups => Self::Targets,
            Self::Targets => Self::Events,
            Self::Events => Self::Groups,
        }
    }
}
