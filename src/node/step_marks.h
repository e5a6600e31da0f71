/* SPDX-License-Identifier: Apache-2.0 */
/* step_marks: what a runner remembers of the steps that their origin may still recall and run again (forward_gate.h).
 * A step leaves marks, and the later steps of its pipeline can look for them. command/budget/marks.h says what they
 * mean; to the core, a mark is a number. */
#ifndef QUIPU_NODE_STEP_MARKS_H
#define QUIPU_NODE_STEP_MARKS_H

#include "base/bytes.h"

struct step_mark {
    uint64_t number; /* of the step that has left it */
    uint64_t value;
};

/* One step's access to the marks of its link. */
struct step_marks {
    struct buffer *list;       /* struct step_mark, in the order of their steps */
    uint64_t number, pipeline; /* as in struct forwarded_step */
};

static inline void step_marks_add(struct step_marks *m, uint64_t value)
{
    const struct step_mark mark = { m->number, value };
    buffer_bytes(m->list, bytes_of(&mark, sizeof mark));
}

/* Whether the step is a follower, and a step since the start of its pipeline has left the mark. That step may be
 * another client's. */
static inline bool step_marks_include(const struct step_marks *m, uint64_t value)
{
    const struct step_mark *marks = (const void *)m->list->ptr;
    for (size_t i = m->list->len / sizeof *marks; m->pipeline > 0 && i-- > 0 && marks[i].number >= m->pipeline;) {
        if (marks[i].value == value) return true;
    }
    return false;
}

/* Removes the marks of the steps up to this number. */
static inline void step_marks_drop(struct buffer *list, uint64_t last)
{
    const struct step_mark *marks = (const void *)list->ptr;
    size_t count = 0;
    while (count < list->len / sizeof *marks && marks[count].number <= last) count++;
    if (count > 0) buffer_drop(list, count * sizeof *marks);
}

#endif
