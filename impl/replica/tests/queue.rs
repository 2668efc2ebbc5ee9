//! The queue of future events.

use raftlab_core::Time;
use raftlab_replica::faults::queue::Queue;

#[test]
fn events_are_ordered_by_time_and_then_by_insertion() {
    let mut queue = Queue::default();
    for (at, event) in [(5, 'c'), (1, 'a'), (5, 'd'), (3, 'b')] {
        queue.push(Time(at), event);
    }

    let until = |queue: &mut Queue<char>, at| {
        std::iter::from_fn(|| queue.pop(Time(at))).collect::<Vec<_>>()
    };
    assert_eq!(until(&mut queue, 4), [(Time(1), 'a'), (Time(3), 'b')]);
    assert_eq!(until(&mut queue, 4), []);

    queue.push(Time(6), 'e');
    assert_eq!(
        (
            queue.take(Time(4), 0, |event| *event > 'c'),
            queue.take(Time(4), 1, |event| *event > 'd')
        ),
        (Some('d'), None)
    );
    assert_eq!(
        queue.take(Time(5), 0, |event| *event == 'c'),
        None,
        "it happens now"
    );
    assert_eq!(until(&mut queue, 9), [(Time(5), 'c'), (Time(6), 'e')]);
}
