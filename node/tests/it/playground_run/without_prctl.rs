//! `playground run` as on macOS, which has neither a subreaper nor a parent death signal.
#![allow(unsafe_code, reason = "there is no safe API for a seccomp filter")]

use libc::{BPF_ABS, BPF_JEQ, BPF_JMP, BPF_K, BPF_LD, BPF_RET, BPF_W, sock_filter, sock_fprog};

use super::{RunFixture, kill_runs_that_have_frozen_nodes};

/// Leaves a daemon that only its environment identifies, with a child that only its parent does.
const START_DAEMON: &str =
    "(setsid sh -c 'env -i sleep 600 & echo; wait' </dev/null 2>/dev/null &) | read -r _";

/// Runs a test on a thread for which, as for all its descendants, the calls that macOS lacks fail.
fn run_without_prctl(test: fn()) {
    let step = |code: u32, k: u32, jt, jf| sock_filter { code: code as u16, jt, jf, k };
    let load = |offset: usize| step(BPF_LD | BPF_W | BPF_ABS, offset as u32, 0, 0);
    let skip_if = |value: i32, equal, other| step(BPF_JMP | BPF_JEQ | BPF_K, value as u32, equal, other);
    let mut filter = [
        load(std::mem::offset_of!(libc::seccomp_data, nr)),
        skip_if(libc::SYS_prctl as i32, 0, 5),
        load(std::mem::offset_of!(libc::seccomp_data, args)),
        skip_if(libc::PR_GET_PDEATHSIG, 2, 0),
        skip_if(libc::PR_SET_PDEATHSIG, 1, 0),
        skip_if(libc::PR_SET_CHILD_SUBREAPER, 0, 1),
        step(BPF_RET | BPF_K, libc::SECCOMP_RET_ERRNO | libc::EINVAL as u32, 0, 0),
        step(BPF_RET | BPF_K, libc::SECCOMP_RET_ALLOW, 0, 0),
    ];
    let filtered = std::thread::spawn(move || {
        let program = sock_fprog { len: filter.len() as u16, filter: filter.as_mut_ptr() };
        // SAFETY: the program is valid during the call, and both calls affect only this thread.
        unsafe {
            assert_eq!(libc::prctl(libc::PR_SET_NO_NEW_PRIVS, 1_u64, 0_u64, 0_u64, 0_u64), 0);
            assert_eq!(libc::prctl(libc::PR_SET_SECCOMP, u64::from(libc::SECCOMP_MODE_FILTER), &program), 0);
        }
        assert!(!node_os::processes::adopt_orphans());
        assert!(rustix::process::parent_process_death_signal().is_err());
        test();
    });
    filtered.join().unwrap_or_else(|panic| std::panic::resume_unwind(panic));
}

#[test]
fn nothing_remains_after_sigkill() {
    run_without_prctl(|| kill_runs_that_have_frozen_nodes(START_DAEMON));
}

#[test]
fn watchdogs_end_the_program_and_frozen_nodes() {
    run_without_prctl(|| RunFixture::new(1).kill_run_and_reaper_at_once());
}

#[test]
fn daemon_outlives_the_setup_command_and_ends_with_the_program() {
    run_without_prctl(|| {
        let setup = "(setsid sleep 600 </dev/null >/dev/null 2>&1 & echo $! >daemon)";
        let program = format!("{START_DAEMON}; kill -0 $(cat daemon) && exit 7");
        let (code, _, errors) = RunFixture::new(1).finish(&["--setup", setup], &["sh", "-c", &program]);
        assert_eq!(code, 7, "{errors}");
    });
}
