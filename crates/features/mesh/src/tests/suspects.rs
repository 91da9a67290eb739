//! Merging cells changes no suspect's trials.

use std::collections::BTreeSet;

use super::Shape;
use crate::{
    MeshSettings,
    hosts::{Hosts, ZoneId},
    suspect::{Suspect, merge_cells},
    zones::{ROOT, Zones},
};

/// Returns the trials on each side of a suspect, without the cells that `taken` explains.
fn trials(zones: &Zones, cells: &[([ZoneId; 2], f32)], [suspect, taken]: [Suspect; 2]) -> [u32; 2] {
    let mut sides = [0; 2];
    for &(ends, trials) in cells {
        if let (Some(side), None) = (suspect.side(zones, ends), taken.side(zones, ends)) {
            sides[side] += trials as u32;
        }
    }
    sides
}

#[test]
fn merged_cells_have_the_same_trials_for_any_two_suspects() {
    let zones = Zones::new(
        &Shape::new(3, 4, 1).fleet(),
        &MeshSettings::default(),
        &["site".into(), "rack".into()],
        &mut Hosts::default(),
    );
    let leaves = zones[ROOT].leaves.clone();
    let pairs = leaves.clone().flat_map(|from| leaves.clone().map(move |to| [from, to]));
    let cells: Vec<_> = pairs.zip((1_u16..).map(f32::from)).collect();
    assert_eq!(cells.len(), 144);
    let mut suspects = BTreeSet::new();
    for &(ends, _) in &cells {
        Suspect::of_cell(&zones, ends, |suspect, _| {
            suspects.insert(suspect);
        });
    }
    for &suspect in &suspects {
        for &taken in &suspects {
            let both = [suspect, taken];
            let merged = merge_cells(&zones, both.into_iter(), cells.iter().copied());
            assert!(merged.len() < cells.len(), "{both:?}");
            assert_eq!(trials(&zones, &merged, both), trials(&zones, &cells, both), "{both:?}");
        }
    }
}
