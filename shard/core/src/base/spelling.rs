//! Which of the known names was probably meant by one that nobody knows.

use super::work::Work;

/// Steps that one document may take to look for names that were meant, some 200 milliseconds; after them none is told.
const STEPS_MAX: u64 = 20_000_000;

/// So many typing errors are forgiven; in a short name one to every three letters.
const ERRORS_MAX: usize = 2;

/// Looks for the names that were meant in one document.
#[derive(Debug)]
pub struct SpellChecker(Work);

impl Default for SpellChecker {
    fn default() -> SpellChecker {
        SpellChecker(Work::trusting(STEPS_MAX))
    }
}

impl SpellChecker {
    /// One that knows nothing, for documents that nobody is told about.
    pub fn silent() -> SpellChecker {
        SpellChecker(Work::trusting(0))
    }

    /// The known name that is fewest typing errors away, if these are few: a letter too many, too few or another one,
    /// or two that changed places. Names with other digits are other things.
    pub fn nearest<'n>(&self, word: &str, known: impl IntoIterator<Item = &'n str>) -> Option<&'n str> {
        let lowercase = word.to_lowercase();
        let length = lowercase.chars().count();
        let most = ERRORS_MAX.min(length / 3);
        let is_like = |name: &&str| name.len().abs_diff(word.len()) <= 4 * ERRORS_MAX && digits(name).eq(digits(word));
        let errors = |name: &'n str| {
            let other = name.to_lowercase();
            let other_length = other.chars().count();
            let close = other_length.abs_diff(length) <= most && self.0.steps(length * other_length / 4);
            close.then(|| (strsim::osa_distance(&lowercase, &other), name)).filter(|(errors, _)| *errors <= most)
        };
        let looked_at = known.into_iter().take_while(|_| self.0.step());
        looked_at.filter(is_like).filter_map(errors).min().map(|(_, name)| name)
    }

    /// Advice for a name that nobody knows: the one that was probably meant, else what is said for all.
    pub fn help<'n>(&self, word: &str, known: impl IntoIterator<Item = &'n str>, otherwise: &str) -> String {
        let meant = self.nearest(word, known).map(|name| format!("did you mean '{name}'?"));
        meant.unwrap_or_else(|| otherwise.to_owned())
    }
}

fn digits(name: &str) -> impl Iterator<Item = u8> {
    name.bytes().filter(u8::is_ascii_digit)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn few_typing_errors_are_forgiven() {
        fn check(word: &str, known: &[&str], expected: Option<&str>) {
            assert_eq!(SpellChecker::default().nearest(word, known.iter().copied()), expected, "{word}");
        }
        check("rats", &["name", "rate", "tiers"], Some("rate"));
        check("nmae", &["name", "same"], Some("name"));
        check("amazonec2", &["AmazonS3", "AmazonEC2"], Some("AmazonEC2"));
        check("AmazonCloudFrnot", &["AmazonCloudFront"], Some("AmazonCloudFront"));
        check("volmue", &["volumes", "volume"], Some("volume"));
        // Another name altogether, other digits, and words too short to tell.
        check("barter", &["credit", "percent"], None);
        check("team-7", &["team-1", "team-2"], None);
        check("eu", &["us"], None);
    }

    #[test]
    fn looking_ends() {
        let checker = SpellChecker(Work::trusting(10));
        assert_eq!(checker.nearest("volum", ["volume"]), Some("volume"));
        assert_eq!(checker.nearest("volum", ["volume"]), None);
        assert_eq!(checker.help("volum", ["volume"], "name one that there is"), "name one that there is");
    }
}
