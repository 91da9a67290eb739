//! Moves the times in an incident's sentence from the monitor's time zone to the reader's.

use heartprobe_incidents::IncidentKind;
use heartprobe_live::incidents::report::IncidentReport;
use jiff::{Timestamp, civil::Date, tz::TimeZone};

/// Returns the summary with its start and its end in `zone`.
pub fn in_zone(incident: &IncidentReport, zone: &TimeZone) -> String {
    // The time at which a job was due is in the zone of its schedule.
    if incident.kind == IncidentKind::Job {
        return incident.summary.clone();
    }
    let mut words: Vec<_> = incident.summary.split(' ').map(str::to_owned).collect();
    let times = std::iter::once(&incident.since).chain(&incident.until);
    let mut times = times
        .filter_map(|time| time.parse::<Timestamp>().ok())
        .peekable();
    for at in 2..words.len() {
        let has_date = at > 2 && words[at - 2].parse::<Date>().is_ok();
        if ["since", "from", "at", "to"].contains(&&*words[at - 2 - usize::from(has_date)])
            && let Some(time) = times.next_if(|&time| can_show(&words[at - 1], time))
        {
            let time = time.to_zoned_datetime(zone.clone());
            let punctuation = words[at].trim_start_matches(|c| !",;)".contains(c));
            words[at] = format!("{}{punctuation}", time.strftime("%Z"));
            words[at - 1] = time.strftime("%H:%M").to_string();
            if has_date {
                words[at - 2] = time.strftime("%F").to_string();
            }
        }
    }
    words.join(" ")
}

/// Returns whether a word such as `22:05` is this time in some zone. Zones differ by quarter hours.
fn can_show(word: &str, time: Timestamp) -> bool {
    let minute = word.split_once(':').filter(|_| word.len() == 5);
    let minute = minute.and_then(|(_, minute)| minute.parse::<i64>().ok());
    minute.is_some_and(|minute| (time.as_second() / 60 - minute) % 15 == 0)
}
