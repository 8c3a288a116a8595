;; Decodes one lz4 block. lz4Blocks.ts holds the compiled form, and lz4.test.ts prints it again when this file changes.
;;
;; A block consists of sequences. Each has a token, literals and, except for the last, a match that repeats earlier output.
;; Copies move 16 bytes at a time, so they may read and write up to 16 bytes beyond their ends.
(module
  (memory (export "memory") 1)

  ;; The block is in memory from $at to $end. Its output goes from $start to at most $limit. Returns the end of the output, or -1.
  (func (export "decodeBlock") (param $at i32) (param $end i32) (param $start i32) (param $limit i32) (result i32)
    (local $to i32) (local $from i32) (local $stop i32) (local $token i32) (local $length i32) (local $more i32) (local $distance i32)
    (local.set $to (local.get $start))
    (block $invalid
      (loop $sequence
        (br_if $invalid (i32.ge_u (local.get $at) (local.get $end)))
        (local.set $token (i32.load8_u (local.get $at)))
        (local.set $at (i32.add (local.get $at) (i32.const 1)))

        ;; The number of literals. The value 15 continues in further bytes, until one is not 255.
        (local.set $length (i32.shr_u (local.get $token) (i32.const 4)))
        (if (i32.eq (local.get $length) (i32.const 15))
          (then
            (loop $bytes
              (br_if $invalid (i32.ge_u (local.get $at) (local.get $end)))
              (local.set $more (i32.load8_u (local.get $at)))
              (local.set $at (i32.add (local.get $at) (i32.const 1)))
              (local.set $length (i32.add (local.get $length) (local.get $more)))
              (br_if $bytes (i32.eq (local.get $more) (i32.const 255))))))
        (local.set $from (local.get $at))
        (local.set $at (i32.add (local.get $at) (local.get $length)))
        (local.set $stop (i32.add (local.get $to) (local.get $length)))
        (br_if $invalid (i32.or (i32.gt_u (local.get $at) (local.get $end)) (i32.gt_u (local.get $stop) (local.get $limit))))
        (loop $literals
          (i64.store (local.get $to) (i64.load (local.get $from)))
          (i64.store offset=8 (local.get $to) (i64.load offset=8 (local.get $from)))
          (local.set $from (i32.add (local.get $from) (i32.const 16)))
          (br_if $literals (i32.lt_u (local.tee $to (i32.add (local.get $to) (i32.const 16))) (local.get $stop))))
        (local.set $to (local.get $stop))
        (if (i32.eq (local.get $at) (local.get $end)) (then (return (local.get $to))))

        ;; A match has a distance of two bytes, and is followed by at least a token and five literals.
        (br_if $invalid (i32.gt_u (i32.add (local.get $at) (i32.const 8)) (local.get $end)))
        (local.set $distance (i32.load16_u (local.get $at)))
        (local.set $at (i32.add (local.get $at) (i32.const 2)))
        (br_if $invalid (i32.eqz (local.get $distance)))
        (br_if $invalid (i32.gt_u (local.get $distance) (i32.sub (local.get $to) (local.get $start))))
        (local.set $length (i32.add (i32.and (local.get $token) (i32.const 15)) (i32.const 4)))
        (if (i32.eq (local.get $length) (i32.const 19))
          (then
            (loop $bytes
              (br_if $invalid (i32.ge_u (local.get $at) (local.get $end)))
              (local.set $more (i32.load8_u (local.get $at)))
              (local.set $at (i32.add (local.get $at) (i32.const 1)))
              (local.set $length (i32.add (local.get $length) (local.get $more)))
              (br_if $bytes (i32.eq (local.get $more) (i32.const 255))))))
        (local.set $from (i32.sub (local.get $to) (local.get $distance)))
        (local.set $stop (i32.add (local.get $to) (local.get $length)))
        (br_if $invalid (i32.gt_u (local.get $stop) (local.get $limit)))
        (if (i32.ge_u (local.get $distance) (i32.const 8))
          (then
            (loop $words
              (i64.store (local.get $to) (i64.load (local.get $from)))
              (i64.store offset=8 (local.get $to) (i64.load offset=8 (local.get $from)))
              (local.set $from (i32.add (local.get $from) (i32.const 16)))
              (br_if $words (i32.lt_u (local.tee $to (i32.add (local.get $to) (i32.const 16))) (local.get $stop)))))
          (else
            (loop $bytes
              (i32.store8 (local.get $to) (i32.load8_u (local.get $from)))
              (local.set $from (i32.add (local.get $from) (i32.const 1)))
              (br_if $bytes (i32.lt_u (local.tee $to (i32.add (local.get $to) (i32.const 1))) (local.get $stop))))))
        (local.set $to (local.get $stop))
        (br $sequence)))
    (i32.const -1)))
