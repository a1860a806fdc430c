//! Packs items into batches, and learns their size from refusals.

use client::{Error, Reason};

/// What servers accept by default.
const SIZE_FIRST: Size = Size { operations: 128, bytes: 1 << 20 };

#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct Size {
    pub(crate) operations: usize,
    pub(crate) bytes: usize,
}

impl Size {
    fn plus(self, other: Size) -> Size {
        Size { operations: self.operations + other.operations, bytes: self.bytes + other.bytes }
    }
}

/// Holds one batch and one more item in memory.
pub(crate) struct Queue<T, I> {
    items: I,
    size: fn(&T) -> Size,
    max: Size,
    /// Batches that must be sent again, the next one last.
    again: Vec<Vec<T>>,
    /// The item that did not fit into the last batch.
    carried: Option<T>,
}

impl<T, E, I: Iterator<Item = Result<T, E>>> Queue<T, I> {
    pub(crate) fn new(items: I, size: fn(&T) -> Size) -> Queue<T, I> {
        Queue { items, size, max: SIZE_FIRST, again: Vec::new(), carried: None }
    }

    /// An item above the limits is a batch by itself.
    pub(crate) fn next(&mut self) -> Result<Option<Vec<T>>, E> {
        if let Some(batch) = self.again.pop() {
            return Ok(Some(batch));
        }
        let (mut batch, mut size) = (Vec::new(), Size::default());
        while let Some(item) = self.carried.take().map(Ok).or_else(|| self.items.next()).transpose()? {
            size = size.plus((self.size)(&item));
            if !batch.is_empty() && (size.operations > self.max.operations || size.bytes > self.max.bytes) {
                self.carried = Some(item);
                break;
            }
            batch.push(item);
        }
        Ok(Some(batch).filter(|batch| !batch.is_empty()))
    }

    pub(crate) fn repeat(&mut self, batch: Vec<T>) {
        self.again.extend(Some(batch).filter(|batch| !batch.is_empty()));
    }

    /// Queues the halves of a refused batch. Returns the error if a smaller batch cannot help.
    pub(crate) fn split(&mut self, mut batch: Vec<T>, error: Error) -> Result<(), Error> {
        let size = batch.iter().map(self.size).fold(Size::default(), Size::plus);
        match error.reason().filter(|_| batch.len() > 1) {
            Some(Reason::TooManyOperations) => {
                self.max.operations = self.max.operations.min(size.operations / 2);
            }
            Some(Reason::TooLarge) => self.max.bytes = self.max.bytes.min(size.bytes / 2),
            Some(Reason::LeaseNotFound) => {}
            _ => return Err(error),
        }
        let second = batch.split_off(batch.len() / 2);
        self.again.extend([second, batch]);
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use client::Status;

    use super::*;

    /// Each item is a number of operations. The server accepts ten.
    #[test]
    fn batches_shrink_to_the_limit_and_keep_their_items_whole_and_in_order() {
        let items: Vec<usize> = (0..300).map(|number| 1 + number % 7).collect();
        let size = |operations: &usize| Size { operations: *operations, bytes: 0 };
        let mut queue = Queue::new(items.iter().copied().map(Ok::<usize, Error>), size);
        let too_many = || {
            Error::Refused(Status::invalid_argument("etcdserver: too many operations in txn request").into())
        };
        let (mut sent, mut refusals) = (Vec::new(), 0);
        while let Some(batch) = queue.next().unwrap() {
            if batch.iter().sum::<usize>() > 10 {
                refusals += 1;
                queue.split(batch, too_many()).unwrap();
            } else {
                sent.extend(batch);
            }
        }
        assert_eq!(sent, items);
        assert!(refusals < 32, "{refusals}");
        assert!(queue.split(vec![11], too_many()).is_err());
        assert!(queue.split(vec![1, 1], Error::TimeUp(None)).is_err());
    }
}
