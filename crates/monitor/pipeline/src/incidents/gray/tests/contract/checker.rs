//! Holds the incidents of a day against what its links do.

use std::{collections::BTreeMap, sync::Arc};

use anyhow::{Result, ensure};
use heartprobe_fleet::Fleet;
use heartprobe_incidents::{Incident, IncidentKind, IncidentScope, Measurement, Severity};

use super::{
    INTERVAL, LEARNING,
    day::{Day, Link},
};

/// For how many seconds the pings of a host show a fault that has ended.
const MEMORY: u64 = 330;

pub struct Checker<'a> {
    pub day: &'a Day,
    pub fleet: &'a Fleet,
    pub now: u64,
}

impl Checker<'_> {
    /// Returns the sites of an incident, each with its number of affected hosts.
    fn sites(&self, incident: &Incident) -> BTreeMap<u32, u32> {
        let mut sites = BTreeMap::new();
        for &key in &*incident.keys {
            *sites.entry(self.fleet.find_key(key).unwrap().0 / self.day.size).or_default() += 1;
        }
        sites
    }

    /// Returns a site's link in each of the last `seconds` since its window, the newest first.
    fn past(&self, site: u32, seconds: u64) -> impl Iterator<Item = Link> {
        let times = (self.now.saturating_sub(seconds)..=self.now).rev();
        let watched = times.take_while(move |&time| !self.day.is_in_window(site, time));
        watched.map(move |time| self.day.link(site, time))
    }

    fn has_lasted(&self, site: u32, seconds: u64) -> bool {
        let link = self.day.link(site, self.now);
        self.past(site, seconds).filter(|&past| past == link).count() as u64 > seconds
    }

    fn has_suffered(&self, site: u32, kind: IncidentKind) -> bool {
        self.past(site, MEMORY).any(|link| link.kind() == Some(kind))
    }

    pub fn check_new(&self, incident: &Incident) -> Result<()> {
        let headline = &incident.headline;
        let sites = self.sites(incident);
        ensure!(
            sites.keys().all(|&site| self.has_suffered(site, headline.kind)),
            "promise 3: an alert for a site that is healthy or repaired"
        );
        let suffering = (0..self.day.sites).filter(|&site| self.has_suffered(site, headline.kind));
        let watched = (0..self.day.sites).filter(|&site| !self.day.is_in_window(site, self.now));
        let is_everywhere = 5 * suffering.count() >= 4 * watched.count();
        let is_right = match &headline.scope {
            // An unlucky host on the bad member can be lossy before its site is.
            IncidentScope::Target(_)
                if sites.keys().all(|&site| self.day.link(site, self.now) == Link::BadMember) =>
            {
                true
            }
            IncidentScope::Target(_) => false,
            IncidentScope::Labels(labels) if labels[0].0 == "site" => true,
            IncidentScope::Fleet if sites.len() > 3 => true,
            _ => is_everywhere,
        };
        ensure!(is_right, "promise 2: the wrong scope");
        self.check_figure(incident)
    }

    /// `covered` has the last time at which each site had an incident for its fault.
    pub fn check_open(
        &self,
        open: &[Arc<Incident>],
        covered: &mut BTreeMap<u32, u64>,
    ) -> Result<()> {
        let sites: Vec<_> = open.iter().map(|incident| self.sites(incident)).collect();
        for site in 0..self.day.sites {
            let link = self.day.link(site, self.now);
            let counted = |severity| -> u32 {
                let fitting = open.iter().zip(&sites).filter(|(incident, _)| {
                    Some(incident.headline.kind) == link.kind()
                        && incident.headline.severity >= severity
                });
                fitting.filter_map(|(_, sites)| sites.get(&site)).sum()
            };
            if matches!(link, Link::Lossy(18..) | Link::Gaps) && self.has_lasted(site, 180) {
                ensure!(
                    counted(Severity::Critical) >= self.day.size,
                    "promise 1: site {site} is not critical"
                );
            }
            // The count of jittery hosts wavers, so a site stays covered down to a quarter.
            if 2 * counted(Severity::Warning) > self.day.size {
                covered.insert(site, self.now);
            } else if 4 * counted(Severity::Warning) <= self.day.size
                && let Some(last) = covered.remove(&site)
            {
                ensure!(
                    !self.has_lasted(site, self.now - last),
                    "promise 3: site {site} has lost its incident"
                );
            }
            if link != Link::Clean && self.has_lasted(site, 720) {
                ensure!(
                    2 * counted(Severity::Warning) > self.day.size,
                    "promise 2: site {site} has no incident"
                );
            }
        }
        for incident in open {
            self.check_recovery(incident)?;
            self.check_worst(incident)?;
            self.check_figure(incident)?;
        }
        Ok(())
    }

    fn check_recovery(&self, incident: &Incident) -> Result<()> {
        let sites = incident.values.iter().filter(|label| label.0 == "site");
        let mut links = sites.flat_map(|label| {
            let site = label.1.parse().unwrap();
            let kinds = (0..=self.now).map(move |time| self.day.link(site, time).kind());
            kinds.skip_while(|&kind| kind != Some(incident.headline.kind))
        });
        ensure!(
            incident.eased.is_none()
                || incident.headline.is_single()
                || links.any(|kind| kind != Some(incident.headline.kind)),
            "promise 3: no site of {} has recovered",
            incident.headline.scope
        );
        Ok(())
    }

    fn check_worst(&self, incident: &Incident) -> Result<()> {
        let sites = self.sites(incident);
        let harm = |site: u32| match self.day.link(site, self.now) {
            link if link.kind() != Some(incident.headline.kind) => 0.0,
            Link::Rerouted(millis) => millis as f64,
            // The mean wait of the pings that count as slow.
            Link::Congested => 50.0,
            link => self.day.loss(site, link),
        };
        let is_steady = |&site: &u32| self.has_lasted(site, MEMORY) && harm(site) > 0.0;
        if sites.len() > 1 && sites.keys().all(is_steady) {
            let worst = sites.keys().map(|&site| harm(site)).fold(0.0, f64::max);
            let named = incident.summary.split("worst first: site=").nth(1);
            let named = named.and_then(|text| text.split([',', ' ', ';']).next()?.parse().ok());
            ensure!(
                named.is_some_and(|site| harm(site) >= 0.7 * worst),
                "promise 2: the worst site is not named"
            );
        }
        Ok(())
    }

    /// After a change, a figure may lie anywhere between the old and the new loss.
    fn check_figure(&self, incident: &Incident) -> Result<()> {
        let sites = self.sites(incident);
        // The last few hosts keep the figure of the whole incident.
        if sites.values().all(|&hosts| 2 * hosts <= self.day.size) {
            return Ok(());
        }
        let stated = match incident.measurement {
            Some(Measurement::Loss { permille, .. }) => f64::from(permille) / 1e3,
            Some(Measurement::Slow { usual_micros, .. }) => {
                let usual = u64::from(usual_micros / 1_000);
                let fits = |&site: &u32| {
                    !self.has_lasted(site, MEMORY) || Day::usual_millis(site).abs_diff(usual) < 7
                };
                ensure!(sites.keys().any(fits), "promise 2: the delay is that of another site");
                return Ok(());
            }
            _ => return Ok(()),
        };
        let age = (LEARNING + self.now).saturating_sub(incident.headline.opened / 1_000);
        let is_lossy = |link: &Link| link.kind() == Some(IncidentKind::Loss);
        let mut low = 0.0;
        let mut high = 0.0;
        for (&site, &hosts) in &sites {
            let mut links: Vec<_> = self.past(site, MEMORY).collect();
            links.dedup();
            // A site that changes takes a while to move the figure of a wider incident.
            let is_own = incident.headline.total == self.day.size;
            if !links.iter().any(is_lossy)
                || !is_own && (!is_lossy(&links[0]) || !self.has_lasted(site, 60) && age > 60)
            {
                return Ok(());
            }
            links.retain(is_lossy);
            let weight = f64::from(hosts) / f64::from(incident.affected);
            let losses = links.iter().map(|&link| self.day.loss(site, link));
            low += weight * losses.clone().fold(1.0, f64::min);
            high += weight * losses.fold(0.0, f64::max);
        }
        // Chance depends on how many pings each host has had over a lossy link, up to a minute's.
        let lossy_seconds = |&site: &u32| self.past(site, self.now).filter(is_lossy).count();
        let seconds = sites.keys().map(lossy_seconds).min().unwrap_or(0) as u64;
        let pings = match (sites.keys().all(|&site| self.has_lasted(site, 90)), age) {
            (true, _) => 12,
            (false, 0) => (seconds / INTERVAL).clamp(4, 12) as u32,
            // A young incident may still show the figure that it opened with.
            (false, _) => 4,
        };
        let pings = f64::from(pings * incident.affected.max(self.day.size));
        let margin = |loss: f64| (loss / 4.0).max(4.0 * (loss * (1.0 - loss) / pings).sqrt());
        ensure!(
            (low - margin(low)..=high + margin(high)).contains(&stated),
            "promise 4: {} loses {low:.3} to {high:.3}, and not {stated}",
            incident.headline.scope
        );
        Ok(())
    }
}
