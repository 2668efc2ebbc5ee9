//! Windows. `unix.rs` documents each function, and comments here say what is different.

#![expect(missing_docs, clippy::missing_errors_doc, reason = "see `unix.rs`")]
#![expect(unsafe_code, reason = "no well-kept library wraps these calls")]

use std::ffi::{CStr, OsStr};
use std::fs::{self, File, Metadata, OpenOptions};
use std::io;
use std::os::windows::io::HandleOrNull;
use std::os::windows::prelude::*;
use std::os::windows::process::CommandExt;
use std::path::Path;
use std::process::{Command, ExitStatus};
use std::ptr::null_mut;

use sysinfo::{Pid, ProcessRefreshKind, ProcessesToUpdate, System, UpdateKind};
use windows_sys::Win32::Security::Authorization::{
    ConvertSecurityDescriptorToStringSecurityDescriptorA as descriptor_to_text,
    ConvertStringSecurityDescriptorToSecurityDescriptorW as text_to_descriptor, SDDL_REVISION_1,
};
use windows_sys::Win32::Storage::FileSystem;
use windows_sys::Win32::System::{Console, Performance, Threading};
use windows_sys::Win32::{Foundation, Media, Networking::WinSock, Security};

use super::{Signal, long_form, quoted};

/// Accounts that may access any private file, in SDDL: the system, administrators, and the owner.
const TRUSTED: [&str; 4] = ["SY", "BA", "LA", "OW"];

/// Maximum size of a security descriptor, in words of four bytes.
const DESCRIPTOR_WORDS_MAX: u32 = 16 << 10;

pub(super) fn prepare_process() {
    anstyle_query::windows::enable_ansi_colors();

    // Timers would otherwise fire only every 15.6 ms.
    // SAFETY: The call takes only a number.
    unsafe { Media::timeBeginPeriod(1) };
}

pub fn open_files_max() -> Option<u64> {
    None
}

pub fn share_heap() {}

pub fn monotonic_micros() -> u64 {
    let mut ticks = 0;
    let mut ticks_per_second = 1;
    // SAFETY: Each call writes one number.
    unsafe {
        Performance::QueryPerformanceCounter(&raw mut ticks);
        Performance::QueryPerformanceFrequency(&raw mut ticks_per_second);
    }
    let micros = i128::from(ticks) * 1_000_000 / i128::from(ticks_per_second);
    u64::try_from(micros).unwrap_or(0)
}

/// Without this, Windows tries for two seconds to connect to a server that is down.
pub fn give_up_when_refused(socket: &impl AsRawSocket) {
    /// The request `SIO_TCP_INITIAL_RTO` of `mstcpip.h`.
    const INITIAL_RTO: u32 = WinSock::IOC_IN | WinSock::IOC_VENDOR | 0x11;
    /// Its parameters: two bytes for an unspecified round-trip time, one for "no SYN retransmissions", and padding.
    const NO_RETRIES: [u8; 4] = [0xff, 0xff, 0xfe, 0];

    let socket = socket
        .as_raw_socket()
        .try_into()
        .unwrap_or(WinSock::INVALID_SOCKET);
    let input = NO_RETRIES.as_ptr().cast();
    let mut returned = 0;
    // SAFETY: The call reads the four bytes, and writes one number. If it fails, a refusal only takes longer.
    unsafe {
        WinSock::WSAIoctl(
            socket,
            INITIAL_RTO,
            input,
            4,
            null_mut(),
            0,
            &raw mut returned,
            null_mut(),
            None,
        );
    }
}

// Files

/// Only a handle that may write can be flushed, and only this flag opens a directory.
pub(super) fn allow_sync(options: &mut OpenOptions) {
    options
        .write(true)
        .custom_flags(FileSystem::FILE_FLAG_BACKUP_SEMANTICS);
}

/// The file has its own access control list from the start, and inherits nothing from its directory.
pub fn create_private(path: &Path) -> io::Result<File> {
    let path = wide(long_form(path)?);
    let only_this_user = wide(format!("D:P(A;;FA;;;{})", this_user()?));
    let mut attributes = Security::SECURITY_ATTRIBUTES {
        nLength: size_of::<Security::SECURITY_ATTRIBUTES>()
            .try_into()
            .map_err(io::Error::other)?,
        ..Default::default()
    };

    // SAFETY: Both texts end in 0. The descriptor is freed after its last use, and nothing else owns the handle.
    unsafe {
        let descriptor = &raw mut attributes.lpSecurityDescriptor;
        check(text_to_descriptor(
            only_this_user.as_ptr(),
            SDDL_REVISION_1,
            descriptor,
            null_mut(),
        ))?;
        let handle = HandleOrInvalid::from_raw_handle(FileSystem::CreateFileW(
            path.as_ptr(),
            Foundation::GENERIC_READ | Foundation::GENERIC_WRITE,
            FileSystem::FILE_SHARE_READ
                | FileSystem::FILE_SHARE_WRITE
                | FileSystem::FILE_SHARE_DELETE,
            &raw const attributes,
            FileSystem::CREATE_NEW,
            FileSystem::FILE_ATTRIBUTE_NORMAL,
            null_mut(),
        ));
        let created = OwnedHandle::try_from(handle).map_err(|_| io::Error::last_os_error());
        Foundation::LocalFree(attributes.lpSecurityDescriptor);
        created.map(File::from)
    }
}

pub fn create_private_dir(path: &Path) -> io::Result<()> {
    fs::create_dir_all(path)
}

pub fn is_private(path: &Path) -> io::Result<bool> {
    let user = this_user()?;
    let list = access_list(path)?;

    // An entry looks like `(A;;FA;;;SY)`. It begins with D if it denies, and ends with those to whom it applies.
    let is_harmless = |entry: &str| {
        let trustee = entry
            .trim_end_matches(')')
            .rsplit(';')
            .next()
            .unwrap_or_default();
        entry.starts_with("D;") || trustee == user || TRUSTED.contains(&trustee)
    };
    // A file without any list is open to everyone.
    let entries = list.split_once('(');
    Ok(entries.is_some_and(|(_, entries)| entries.split('(').all(is_harmless)))
}

/// Returns the access control list of a file, in the Security Descriptor Definition Language (SDDL).
fn access_list(path: &Path) -> io::Result<String> {
    let path = wide(long_form(path)?);
    let part = Security::DACL_SECURITY_INFORMATION;
    let mut buffer = vec![0_u32; DESCRIPTOR_WORDS_MAX as usize];
    let descriptor = buffer.as_mut_ptr().cast();
    let mut needed = 0;
    let mut text = null_mut();

    // SAFETY: The path ends in 0, and the buffer has the given size. The text is copied before it is freed.
    unsafe {
        check(Security::GetFileSecurityW(
            path.as_ptr(),
            part,
            descriptor,
            4 * DESCRIPTOR_WORDS_MAX,
            &raw mut needed,
        ))?;
        check(descriptor_to_text(
            descriptor,
            SDDL_REVISION_1,
            part,
            &raw mut text,
            null_mut(),
        ))?;
        let list = CStr::from_ptr(text.cast()).to_string_lossy().into_owned();
        Foundation::LocalFree(text.cast());
        Ok(list)
    }
}

/// Returns the security identifier of this user, such as `S-1-5-21-1-2-3-1001`.
fn this_user() -> io::Result<String> {
    let pid = Pid::from_u32(std::process::id());
    let system = look_up(pid).map_err(io::Error::other)?;
    let user = system.process(pid).and_then(sysinfo::Process::user_id);
    user.map(|user| user.to_string())
        .ok_or_else(|| io::Error::other("Windows does not tell who the user is"))
}

pub fn command_to_make_private(path: &Path) -> String {
    let path = quoted(&path.to_string_lossy());
    let user = this_user().unwrap_or_default();
    format!("icacls {path} /inheritance:r /grant:r *{user}:F")
}

/// The command is for PowerShell.
pub fn command_to_create_secret(path: &Path) -> String {
    let make_private = command_to_make_private(path);
    let path = quoted(&path.to_string_lossy());
    format!(
        "New-Item -Force {path}; {make_private}; $key = [byte[]]::new(32); \
         [Security.Cryptography.RandomNumberGenerator]::Create().GetBytes($key); \
         Set-Content {path} ([BitConverter]::ToString($key) -replace '-')"
    )
}

/// Always fails, because a symbolic link needs a privilege that most users lack.
pub fn link_dir(_target: &Path, _link: &Path) -> io::Result<()> {
    Err(io::ErrorKind::Unsupported.into())
}

pub fn stored_bytes(file: &Metadata) -> u64 {
    file.len()
}

pub fn is_in_memory(_dir: &Path) -> bool {
    false
}

// Processes

pub fn on_interrupt(mut handler: impl FnMut(&'static str) + Send + 'static) -> io::Result<()> {
    ctrlc::set_handler(move || handler("Ctrl-C")).map_err(io::Error::other)
}

pub fn in_own_group(command: &mut Command) -> &mut Command {
    command.creation_flags(Threading::CREATE_NEW_PROCESS_GROUP)
}

/// A request to end is Ctrl-Break, which reaches only processes of the same console. A process cannot be stopped.
pub fn send(signal: Signal, pid: u32) -> bool {
    // SAFETY: The calls take only numbers, and a handle that nothing else owns.
    unsafe {
        match signal {
            Signal::Interrupt | Signal::Terminate => {
                Console::GenerateConsoleCtrlEvent(Console::CTRL_BREAK_EVENT, pid) != 0
            }
            Signal::Kill => {
                let opened = Threading::OpenProcess(Threading::PROCESS_TERMINATE, 0, pid);
                let process = OwnedHandle::try_from(HandleOrNull::from_raw_handle(opened));
                process.is_ok_and(|process| {
                    Threading::TerminateProcess(process.as_raw_handle(), 1) != 0
                })
            }
            Signal::Stop | Signal::Continue => false,
        }
    }
}

pub fn is_running(pid: u32) -> bool {
    let pid = Pid::from_u32(pid);
    look_up(pid).is_ok_and(|system| system.process(pid).is_some())
}

fn look_up(pid: Pid) -> Result<System, sysinfo::Error> {
    let wanted = ProcessRefreshKind::nothing().with_user(UpdateKind::Always);
    let mut system = System::new()?;
    system.refresh_processes_specifics(ProcessesToUpdate::Some(&[pid]), false, wanted);
    Ok(system)
}

pub fn fatal_signal(_status: ExitStatus) -> Option<i32> {
    None
}

/// `taskkill /F` leaves the exit code 1, and `Stop-Process` -1. Our programs use neither.
pub fn was_killed(status: ExitStatus) -> bool {
    matches!(status.code(), Some(1 | -1))
}

pub fn is_root() -> bool {
    false
}

pub fn exec_until_end_of(_parent: u32, _program: &mut Command) -> io::Error {
    io::ErrorKind::Unsupported.into()
}

// Arguments and results of calls

fn wide(text: impl AsRef<OsStr>) -> Vec<u16> {
    text.as_ref().encode_wide().chain([0]).collect()
}

fn check(has_succeeded: i32) -> io::Result<()> {
    match has_succeeded {
        0 => Err(io::Error::last_os_error()),
        _ => Ok(()),
    }
}

/// Returns whether two paths lead to the same existing file. Two hard links count as different files.
pub fn is_same_file(first: &Path, second: &Path) -> bool {
    let identity = |path: &Path| fs::canonicalize(path).ok();
    identity(first).is_some_and(|first| Some(first) == identity(second))
}
