/**
 * Without these flags, `process.exit()` can block for ever: it waits for a compiler thread, which waits for a garbage collection on the
 * main thread (nodejs/node#54918). systemd and the kubelet then never restart the program. The image uses them too.
 */
export const SAFE_EXIT_FLAGS = '--no-concurrent-recompilation --no-concurrent-sparkplug'
