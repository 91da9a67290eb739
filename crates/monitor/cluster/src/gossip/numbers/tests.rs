use super::*;

#[test]
fn each_number_is_accepted_once() {
    let mut received = ReceivedNumbers::default();
    let accepted = [100, 102, 101, 102, 101, 100, 200, 100].map(|number| received.accept(number));
    let is_new = [true, true, true, false, false, false, true, false];
    assert_eq!(accepted, is_new);
    received.skip_to(300);
    let accepted = [250, 299, 300, 300, 301].map(|number| received.accept(number));
    assert_eq!(accepted, [false, false, true, false, true]);
    received.skip_to(1);
    assert_eq!(received.highest(), 301);
}

#[test]
fn answer_is_recent_for_three_rounds() {
    let mut sent = SentNumbers::new(1_000);
    assert!(!sent.is_current(1_000) && !sent.is_recent(1_000));
    let number = sent.next();
    for _ in 0..ROUNDS {
        assert!(sent.is_current(number) && sent.is_recent(number));
        sent.turn();
    }
    assert!(sent.is_current(number) && !sent.is_recent(number));
}

#[test]
fn tests_of_several_addresses_do_not_disturb_each_other() {
    let [first, second] = [1, 2].map(|host| SocketAddr::from(([192, 0, 2, host], 4864)));
    let mut sent = SentNumbers::new(0);
    let numbers = [first, second].map(|address| {
        let number = sent.next();
        sent.note_test(address);
        number
    });
    assert!(sent.tested(numbers[0], first) && sent.tested(numbers[1], second));
    assert!(!sent.tested(numbers[1], first));
}

#[test]
fn received_numbers_are_not_reused() {
    let mut sent = SentNumbers::new(5);
    assert!(!sent.skip_used(5));
    assert!(sent.skip_used(70));
    assert!(sent.next() > 70 + UNSEEN && !sent.is_current(70));
}
