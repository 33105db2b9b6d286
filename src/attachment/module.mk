# attachment: the parameters, stores and objects of attachments, as all programs must read them
attachment_src := $(wildcard src/attachment/*.c)
