//! n1 gets no message: violated after 2 steps. Found by `raftlab-node`.

use super::Counter;

#[test]
#[should_panic(expected = "n1 gets no message")]
fn n1_gets_no_message() {
    assert_eq!(execution(), None, "n1 gets no message");
}

/// Returns the views that violate the property, or `None` if the nodes no longer get there.
#[allow(unused_mut, unused_variables)]
fn execution() -> Option<[String; 2]> {
    let [mut n1, mut n2] = [1, 2].map(Counter::start);
    n1.take_messages();
    n2.take_messages();
    // If this fails, explore again to renew the test.
    assert_eq!(format!("{:?}", n1.view()), "0", "views have other fields than before");
    assert_eq!(format!("{:?}", n2.view()), "0", "views have other fields than before");
    n2.input(&true);
    let sent_2 = n2.take_messages();
    // 1
    n1.deliver(2, message(&sent_2, 1, 0)?);
    n1.take_messages();
    let found = [
        "1",
        "0",
    ];
    let views = [n1.view(), n2.view()].map(|view| format!("{view:?}"));
    let is_same = views.iter().zip(found).all(|(view, found)| values(view) == values(found));
    is_same.then_some(views)
}

/// Returns one of the messages that were sent to node `to`, or `None` if there are fewer.
fn message<M: Clone>(sent: &[(u64, M)], to: u64, position: usize) -> Option<M> {
    sent.iter().filter(|(receiver, _)| *receiver == to).nth(position).map(|(_, message)| message.clone())
}

/// Returns the text of a view without the names of fields, which may change.
fn values(view: &str) -> String {
    let is_name = |word: &&str| word.ends_with(':') && word.starts_with(char::is_alphabetic);
    view.split(' ').filter(|word| !is_name(word)).collect()
}
