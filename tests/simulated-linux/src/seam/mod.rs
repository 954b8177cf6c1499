//! The functions of the C library that the simulation replaces. They only convert between C's types
//! and the simulation's, and wait. Their signatures and results are those of their manual pages.
//!
//! This is the only module with unsafe code. Each function trusts its pointers as the C library's
//! does. Variadic functions are declared with all their arguments, which Linux's calling conventions
//! for x86-64 and arm64 pass in the same way.

#![allow(unsafe_op_in_unsafe_fn)]

/// Defines functions of the C library. On a simulated thread the body runs, and its error goes to
/// `errno`. Other threads call the real function.
macro_rules! replace {
    ($(fn $name:ident($($argument:ident: $type:ty),*) -> $result:ty $body:block)*) => {$(
        #[unsafe(no_mangle)]
        #[allow(clippy::redundant_closure_call)]
        unsafe extern "C" fn $name($($argument: $type),*) -> $result {
            if $crate::scheduler::CURRENT.get().is_none() {
                return real!($name($($argument: $type),*) -> $result);
            }
            let result: $crate::descriptors::Result<$result> = (|| $body)();
            result.unwrap_or_else(|error| {
                *libc::__errno_location() = error;
                $crate::seam::Failed::VALUE
            })
        }
    )*};
}

/// Calls the C library's own function.
macro_rules! real {
    ($name:ident($($argument:ident: $type:ty),* $(,)?) -> $result:ty) => {{
        use std::sync::atomic::{AtomicPtr, Ordering::Relaxed};
        static REAL: AtomicPtr<libc::c_void> = AtomicPtr::new(std::ptr::null_mut());
        if REAL.load(Relaxed).is_null() {
            let name = concat!(stringify!($name), "\0");
            REAL.store(libc::dlsym(libc::RTLD_NEXT, name.as_ptr().cast()), Relaxed);
        }
        type Real = unsafe extern "C" fn($($type),*) -> $result;
        std::mem::transmute::<*mut libc::c_void, Real>(REAL.load(Relaxed))($($argument),*)
    }};
}

mod descriptors;
mod files;
mod guard;
mod sockets;
mod threads;

pub(crate) use guard::{forbid_other_system_calls, use_one_arena};
pub(crate) use threads::{real_futex, spawn_first_thread};

/// What a function returns after an error.
trait Failed {
    const VALUE: Self;
}

impl Failed for i32 {
    const VALUE: Self = -1;
}

impl Failed for i64 {
    const VALUE: Self = -1;
}

impl Failed for isize {
    const VALUE: Self = -1;
}

impl<T> Failed for *mut T {
    const VALUE: Self = std::ptr::null_mut();
}

/// Ends the run: a program needs something that the simulation does not have.
fn unsupported(what: &str, number: impl Into<i64>) -> ! {
    crate::scheduler::fail(format!("{what} {} is not simulated", number.into()))
}

/// Copies `bytes` to a caller's buffer, and returns their number.
unsafe fn copy_out(bytes: &[u8], buffer: *mut u8) -> isize {
    buffer.copy_from_nonoverlapping(bytes.as_ptr(), bytes.len());
    bytes.len().cast_signed()
}
