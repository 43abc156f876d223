"""Runs a command under a seccomp allow list, as systemd does for SystemCallFilter=.

Usage: with_system_calls.py CALL,CALL,... PROGRAM [ARGUMENT ...]
Any other system call kills the process.
"""

import ctypes
import os
import sys

KILL_PROCESS = ctypes.c_uint32(0x80000000)
ALLOW = ctypes.c_uint32(0x7FFF0000)

library = ctypes.CDLL("libseccomp.so.2")
library.seccomp_init.restype = ctypes.c_void_p
context = ctypes.c_void_p(library.seccomp_init(KILL_PROCESS))
for call in set(sys.argv[1].split(",")):
    number = library.seccomp_syscall_resolve_name(call.encode())
    # A negative number means that this architecture lacks the call.
    if number >= 0:
        library.seccomp_rule_add(context, ALLOW, number, 0)
if library.seccomp_load(context) != 0:
    sys.exit("Cannot load the seccomp filter")
os.execv(sys.argv[2], sys.argv[2:])
