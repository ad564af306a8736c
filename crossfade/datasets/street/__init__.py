"""The renderer's scenes as a data set (`dataset`), and as the extra source of a teacher (`towns`)."""
