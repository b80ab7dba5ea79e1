//! Makes the standard library's `Instant` follow a simulation. Tokio's does so by itself, but h2 asks the standard one
//! when it may forget a stream that was reset: a seed took another course on a busy machine than on an idle one.
//!
//! This is the only unsafe code of the workspace, and no part of the product.

use std::cell::Cell;
use std::time::Duration;

thread_local! {
    /// The time of the simulation that runs on this thread. Other threads keep the system's clock.
    static ELAPSED: Cell<Option<Duration>> = const { Cell::new(None) };
}

/// From now on this thread's monotonic clock shows this time; `None` gives it the system's back.
pub fn set(elapsed: Option<Duration>) {
    ELAPSED.set(elapsed);
}

/// Takes the place of the C library's function in every program that links this crate.
#[cfg(all(target_os = "linux", target_pointer_width = "64"))]
#[allow(unsafe_code)] // a symbol can only be replaced so
#[unsafe(no_mangle)]
unsafe extern "C" fn clock_gettime(clock: libc::clockid_t, time: *mut libc::timespec) -> libc::c_int {
    let Some(elapsed) = ELAPSED.get().filter(|_| clock == libc::CLOCK_MONOTONIC) else {
        // The next function of this name is the C library's, or that of `wrong_machine` where it is preloaded.
        type ClockFn = unsafe extern "C" fn(libc::clockid_t, *mut libc::timespec) -> libc::c_int;
        static NEXT: std::sync::LazyLock<ClockFn> = std::sync::LazyLock::new(|| {
            // SAFETY: the C library has the symbol, with this signature.
            unsafe {
                std::mem::transmute::<*mut libc::c_void, ClockFn>(libc::dlsym(
                    libc::RTLD_NEXT,
                    c"clock_gettime".as_ptr(),
                ))
            }
        });
        // SAFETY: these are the caller's own arguments.
        return unsafe { NEXT(clock, time) };
    };
    // Code that looks back from now must not come below zero.
    let seconds = 1_000_000 + elapsed.as_secs() as i64;
    // SAFETY: the caller passes room for one `timespec`.
    unsafe { time.write(libc::timespec { tv_sec: seconds, tv_nsec: elapsed.subsec_nanos().into() }) };
    0
}
