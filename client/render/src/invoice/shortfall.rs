//! The service period and the arithmetic of a commitment's shortfall on an invoice.

use reckoner_core::base::time::Period;
use reckoner_rating::body::bill::Line;
use reckoner_rating::body::shortfall_line::ShortfallLine;

use super::issued::Invoice;
use super::labels::grouped;

/// The local days that a shortfall's line is for, and its arithmetic in the payer's language. `None` for other lines.
pub(super) fn details(invoice: &Invoice, line: &Line) -> Option<(Option<Period>, String)> {
    let (shortfall, currency) = (ShortfallLine::of(&invoice.body, line)?, invoice.body.priced_in());
    let days =
        |(first, last)| Period { from: invoice.calendar.start(first), until: invoice.calendar.period(last).until };
    let arithmetic =
        shortfall.arithmetic(currency, |word| invoice.word(word), |amount| grouped(&amount.digits(currency)));
    Some((shortfall.cycles.map(days), arithmetic))
}
