//! The number of keys per request. Servers limit a page only by the number of keys, but the client's memory
//! is limited in bytes.

/// Intended size of a page, in bytes.
const PAGE_BYTES: usize = 2 << 20;
/// Maximum size of a page in bytes, unless it has a single key. Larger pages are refused before they are
/// read.
pub(crate) const PAGE_BYTES_MAX: usize = 8 << 20;
const KEYS_FIRST: usize = 32;
const KEYS_MAX: usize = 10_000;

/// Computes the size of the next page from the previous pages.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Pages {
    keys: usize,
}

impl Pages {
    pub(crate) fn new() -> Pages {
        Pages { keys: KEYS_FIRST }
    }

    /// Number of keys to request.
    pub(crate) fn keys(self) -> usize {
        self.keys
    }

    /// Maximum size of the next page, in bytes. There is no limit for a single key.
    pub(crate) fn bytes_max(self) -> usize {
        if self.keys == 1 { i32::MAX as usize } else { PAGE_BYTES_MAX }
    }

    /// Updates the size after a page with this many keys and bytes. Pages grow slowly, because later values
    /// may be larger.
    pub(crate) fn came(&mut self, keys: usize, bytes: usize) {
        let fitting = PAGE_BYTES.saturating_mul(keys.max(1)) / bytes.max(1);
        self.keys = fitting.clamp(1, (self.keys * 4).min(KEYS_MAX));
    }

    /// Reduces the page size after a page of `bytes` bytes was refused as too large.
    pub(crate) fn was_too_large(&mut self, bytes: usize) {
        let fitting = self.keys.saturating_mul(PAGE_BYTES) / bytes.max(1);
        self.keys = fitting.clamp(1, (self.keys / 2).max(1));
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Lists keys with values of these sizes. Returns the number of requests and the size of the largest
    /// page.
    fn list(sizes: &[usize]) -> (usize, usize) {
        let mut pages = Pages::new();
        let mut at = 0;
        let mut requests = 0;
        let mut largest = 0;
        while at < sizes.len() {
            requests += 1;
            let page = &sizes[at..sizes.len().min(at + pages.keys())];
            let bytes = page.iter().sum();
            if bytes > pages.bytes_max() {
                pages.was_too_large(bytes);
                continue;
            }
            largest = largest.max(bytes);
            at += page.len();
            pages.came(page.len(), bytes);
        }
        (requests, largest)
    }

    #[test]
    fn pages_are_few_and_bounded() {
        let (requests, largest) = list(&[100; 1_000_000]);
        assert!(requests < 120 && largest <= PAGE_BYTES_MAX, "{requests} requests, {largest} bytes");
        let (requests, largest) = list(&[1 << 20; 500]);
        assert!(requests < 300 && largest <= PAGE_BYTES_MAX, "{requests} requests, {largest} bytes");
        // Large values after many small ones, and one that is larger than any page.
        let mixed: Vec<usize> = [vec![10; 50_000], vec![1 << 20; 50], vec![100 << 20], vec![10; 50]].concat();
        let (requests, largest) = list(&mixed);
        assert!(requests < 80 && largest == 100 << 20, "{requests} requests, {largest} bytes");
    }
}
