//! A cause in the bits of a verdict, which are saved on disk.
//!
//! The low five bits are the code of the kind, and the other 16 are its figure. The codes from 31 on
//! are escaped: the low five bits are all set, the next five hold the rest of the code, and eleven
//! remain for the figure.

use std::sync::Arc;

use super::{
    Cause,
    fields::{self, Field as _, FindService},
    table::with_rows,
};

const CODE_BITS: u32 = 5;
const ESCAPE: u32 = (1 << CODE_BITS) - 1;

/// Returns how many bits a code takes.
const fn width(code: u32) -> u32 {
    if code < ESCAPE { CODE_BITS } else { 2 * CODE_BITS }
}

const fn max_figure(code: u32) -> u32 {
    (1 << (Cause::BITS - width(code))) - 1
}

fn join(code: u32, figure: u32) -> u64 {
    let rest = code.saturating_sub(ESCAPE);
    (figure << width(code) | rest << CODE_BITS | code.min(ESCAPE)).into()
}

/// Returns the code and the figure.
const fn split(bits: u64) -> (u32, u32) {
    let bits = bits as u32;
    let code = match bits & ESCAPE {
        ESCAPE => ESCAPE + (bits >> CODE_BITS & ESCAPE),
        code => code,
    };
    (code, bits >> width(code))
}

macro_rules! define_bits {
    ($(
        $(#[$doc:meta])*
        $kind:ident $(($($value:ident: $type:ty as $field:ident),+))? {
            code: $code:literal, $($columns:tt)*
        }
    )+) => {
        const _: () = { $(assert!(matches!($code, 0..=62), "no such code");)+ };

        impl Cause {
            /// Encodes the cause. Its figure is capped, and names and paths are dropped.
            pub fn to_bits(&self) -> u64 {
                match self {
                    $(Self::$kind $(($($value),+))? => {
                        join($code, 0 $($(| fields::$field::pack($value, max_figure($code)))+)?)
                    })+
                    Self::WrongKey(cause) => cause.to_bits(),
                    Self::Traced(traced) => traced.0.to_bits(),
                    Self::Checked(checked) => checked.0.to_bits(),
                }
            }

            /// Returns whether the cause has details that the reader of its bits cannot restore.
            pub fn exceeds_bits(&self) -> bool {
                match self {
                    $(Self::$kind $(($($value),+))? => {
                        false $($(|| fields::$field::is_lost($value))+)?
                    })+
                    Self::WrongKey(_) | Self::Checked(_) => false,
                    Self::Traced(_) => true,
                }
            }

            #[allow(unreachable_patterns, reason = "the first row with a code decodes it")]
            fn decode(code: u32, figure: u32, service: FindService<'_>) -> Option<Self> {
                Some(match code {
                    $($code => Self::$kind $(($(fields::$field::unpack(figure, service)?),+))?,)+
                    _ => Self::NoResult,
                })
            }
        }
    };
}
with_rows!(define_bits);

impl Cause {
    /// How many bits [`Cause::to_bits`] takes.
    pub const BITS: u32 = 21;

    /// Decodes [`Cause::to_bits`]. `service(true)` must name a service whose beats arrive, and
    /// `service(false)` a silent one. Names of hosts cannot be restored.
    pub fn from_bits(bits: u64, service: impl FnOnce(bool) -> Arc<str>) -> Self {
        let (code, figure) = split(bits);
        let mut service = Some(service);
        let mut service =
            |is_beating| service.take().map_or_else(Arc::default, |find| find(is_beating));
        // Only the failure of a probe can be unknown, and this cause is the nearest to it.
        Self::decode(code, figure, &mut service).unwrap_or(Self::PortClosed)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn every_code_keeps_its_figure_within_the_bits() {
        for code in 0..=2 * ESCAPE {
            for figure in [0, 1, max_figure(code)] {
                let bits = join(code, figure);
                assert!(bits < 1 << Cause::BITS);
                assert_eq!(split(bits), (code, figure));
                // A reader that knows no escape sees the one code that has no kind.
                assert_eq!(bits & 31, code.min(31).into());
            }
        }
        assert_eq!([max_figure(30), max_figure(31)], [65_535, 2_047]);
    }

    #[test]
    fn code_of_a_later_release_is_no_result() {
        let cause = Cause::from_bits(join(62, 7), |_| Arc::default());
        assert_eq!(cause, Cause::NoResult);
    }
}
