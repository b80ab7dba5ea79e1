//! The text of balance keys.

use super::*;

#[test]
fn escaping_equals_two_replacements() {
    let alphabet = ['%', '/', '2', '5', 'F', 'é'];
    for number in 0..6_usize.pow(6) {
        let name: String = (0..6).map(|place| alphabet[number / 6_usize.pow(place) % 6]).collect();
        assert_eq!(escaped(&name), name.replace('%', "%25").replace('/', "%2F"));
        assert_eq!(unescaped(&name), name.replace("%2F", "/").replace("%25", "%"));
    }
}

#[test]
fn keys_are_told_apart_as_text_too() {
    let acme = AccountId::new("acme").unwrap();
    let begins: CycleId = "2024-09".parse().unwrap();
    let check = |key: BalanceKey, text: &str| {
        assert_eq!(key.to_string(), text);
        assert_eq!(text.parse::<BalanceKey>().unwrap(), key);
    };

    check(BalanceKey::new(BalanceKind::Credit, "promo"), "credit/promo");
    // A clause `welcome` of payer `acme`, and a clause `welcome/acme`.
    check(BalanceKey::new(BalanceKind::Discount, "welcome").of_payer(Some(&acme)), "discount/welcome/-/acme");
    check(BalanceKey::new(BalanceKind::Discount, "welcome/acme"), "discount/welcome%2Facme");
    check(BalanceKey::new(BalanceKind::Discount, "100%2F"), "discount/100%252F");

    // Keys of advance payments nest other names, which are escaped twice.
    let month = begins.period();
    let (promo, bought) =
        (BalanceKey::new(BalanceKind::Credit, "promo"), BalanceKey::new(BalanceKind::Prepayment, "2024"));
    let ahead = BalanceKey::paid_ahead("a/b", month, &acme, Some(&promo));
    assert_eq!(ahead.ahead(), Some(("a/b".to_owned(), Some(promo))));
    check(ahead, "credit_ahead/a%252Fb%2Fpromo/2024-09-01..2024-10-01/acme");
    let ahead = BalanceKey::paid_ahead("a", month, &acme, Some(&bought));
    assert_eq!(ahead.ahead(), Some(("a".to_owned(), Some(bought))));
    check(ahead, "prepaid_ahead/a%2F2024/2024-09-01..2024-10-01/acme");
    for payer in [None, Some(&acme)] {
        let coupon = BalanceKey::new(BalanceKind::Discount, "a/payer").of_payer(payer);
        let ahead = BalanceKey::paid_ahead("a", month, &acme, Some(&coupon));
        assert_eq!(ahead.ahead(), Some(("a".to_owned(), Some(coupon))));
    }
    let paid = BalanceKey::paid_ahead("a/b", month, &acme, None);
    let tax = paid.taxed("vat", "VAT 20 / reduced");
    assert_eq!(tax.tax_of(&paid), Some(("vat".to_owned(), "VAT 20 / reduced".to_owned())));
    assert_eq!(tax.tax_of(&BalanceKey::paid_ahead("a", month, &acme, None)), None);
    check(tax, "tax_share/a%252Fb%2Fvat%2FVAT 20 %252F reduced/2024-09-01..2024-10-01/acme");
    check(paid.exchanged(Currency::new("EUR").unwrap()), "exchange_rate/a%252Fb%2FEUR/2024-09-01..2024-10-01/acme");

    // A pool and a subscription of one name have separate payments and taxes.
    let for_pool = BalanceKey::paid_for_pool("a/b", month, &acme, None);
    assert_eq!((for_pool.ahead(), for_pool.paid()), (None, Some(("a/b".to_owned(), None))));
    assert_eq!(for_pool.refunded(), paid.refunded());
    let tax = for_pool.taxed("vat", "VAT 20");
    assert_eq!((tax.tax_of(&for_pool), tax.tax_of(&paid)), (Some(("vat".to_owned(), "VAT 20".to_owned())), None));
    assert_ne!(tax, paid.taxed("vat", "VAT 20"));

    // A yearly balance ends after twelve cycles.
    let units = BalanceKey::new(BalanceKind::Units, "v").in_year(begins);
    check(units.clone().of_payer(Some(&acme)), "units/v/2024-09-01..2025-09-01/acme");
    assert!(!units.is_over("2025-08".parse().unwrap()) && units.is_over("2025-09".parse().unwrap()));

    for bad in ["", "promo", "credit", "debit/promo", "credit/promo/now", "credit/a/-/b/c"] {
        assert!(bad.parse::<BalanceKey>().is_err(), "{bad}");
    }
}

#[test]
fn every_kind_has_its_own_name() {
    for (index, (kind, name)) in KINDS.iter().enumerate() {
        assert_eq!(*kind as usize, index);
        assert!(KINDS.iter().filter(|(_, other)| other == name).count() == 1);
    }
}
