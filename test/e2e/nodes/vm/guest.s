# The guest: a boot sector that appends a record to its own disk every 220 ms.
# Record N is sector N: the number (2 bytes), then the UUID of this run of QEMU (16 bytes). Unused sectors are filled with 0xff.
        .code16
        .set RECORD, 0x8000
        .set BIOS_TICKS, 0x46c
        .globl _start
_start: xor %ax, %ax
        mov %ax, %ds
        mov %ax, %es
        cld
        sti

# Binary search for the last record. Its number ends up in bx.
        xor %bx, %bx
        mov $0x8000, %bp
search: xor %bp, %bx
        mov $0x4200, %ax
        call transfer
        cmp RECORD, %bx
        je 1f
        xor %bp, %bx
1:      shr %bp
        jnz search

# The UUID is item 2 of QEMU's firmware configuration device.
        mov $0x510, %dx
        mov $2, %ax
        out %ax, %dx
        inc %dx
        mov $RECORD + 2, %di
        mov $16, %cx
        rep insb
# KubeVirt gives every run the same UUID, so the time stamp counter replaces its end.
        rdtsc
        mov %eax, RECORD + 14

append: inc %bx
        jz full
        mov %bx, RECORD
        mov $0x4300, %ax
        call transfer
        mov BIOS_TICKS, %cx
1:      hlt
        mov BIOS_TICKS, %ax
        sub %cx, %ax
        cmp $4, %ax
        jb 1b
        jmp append
full:   hlt
        jmp full

# Reads or writes sector bx, as ax says, and repeats until that succeeds.
transfer:
        pusha
        movw $1, count
        mov %bx, sector
        mov $request, %si
        mov $0x80, %dl
        int $0x13
        popa
        jc transfer
        ret

        .balign 4
request: .word 16
count:  .word 1, RECORD, 0
sector: .quad 0
        .org 510
        .word 0xaa55
